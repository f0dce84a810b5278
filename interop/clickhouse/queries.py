"""Runs the SQL blocks of a page's section "ClickHouse", and prints each result as CSV, followed by `--`."""

import re
import sys

import chdb

with open(sys.argv[1], encoding="utf-8") as page:
    section = re.search(r"^### ClickHouse\n(.*?)^#", page.read(), re.S | re.M).group(1)
for query in re.findall(r"^```sql\n(.*?)^```", section, re.S | re.M):
    print(chdb.query(query, "CSV").bytes().decode(), end="--\n")
