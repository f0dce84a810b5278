apiVersion: v2
name: tidegate
description: A self-hosted server for staged over-the-air updates
type: application
version: 0.3.0
appVersion: "0.1.0"
