// Usage: provider.js RS256|ES256. An oidc-provider with a new key, in which every name and password is an account.
const crypto = require("node:crypto");
const fs = require("node:fs");
const https = require("node:https");

const alg = process.argv[2];
const { privateKey } = crypto.generateKeyPairSync(alg === "RS256" ? "rsa" : "ec", { modulusLength: 2048, namedCurve: "P-256" });
const page = (ctx, form = "") => (ctx.body = `<!doctype html>${form}<button form="op.deviceConfirmForm">${form ? "Confirm" : "Done"}</button>`);

import(require.resolve("oidc-provider")).then(({ default: Provider }) => {
  const provider = new Provider("https://127.0.0.1:9443", {
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    clientDefaults: { id_token_signed_response_alg: alg },
    clients: [
      {
        client_id: "tidegate",
        token_endpoint_auth_method: "none",
        grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"],
        redirect_uris: ["https://127.0.0.2:7800/login/callback"],
      },
      { client_id: "job", client_secret: "secret", grant_types: ["client_credentials"], response_types: [] },
    ],
    claims: { groups: ["groups"] },
    conformIdTokenClaims: false,
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: sub === "guest" ? [] : ["release"] }) }),
    features: {
      deviceFlow: { enabled: true, userCodeConfirmSource: page, successSource: page },
      clientCredentials: { enabled: true },
      resourceIndicators: { getResourceServerInfo: () => ({ scope: "", audience: "ci", accessTokenFormat: "jwt", jwt: { sign: { alg } } }) },
    },
  });
  https.createServer({ key: fs.readFileSync("node-1.key"), cert: fs.readFileSync("node-1.pem") }, provider.callback()).listen(9443, "127.0.0.1");
});
