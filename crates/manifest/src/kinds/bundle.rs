//! Bundles.

use tidegate_model::{Artifact, Bundle, BundleId, BundleState, Digests, ProductId, Provides, Signature};

use super::{Manifest, requirement};
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{checked, dotted, flag, hash, list, nested, number, text, version};
use crate::print::map::Map;
use crate::print::value::Value;

impl Manifest for Bundle {
    /// The state is never Uploading: a manifest cannot upload chunks.
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(BundleId::new));
        let product = fields.required("product", checked(ProductId::new));
        let version = fields.optional("version", version);
        let artifacts = fields.optional("artifacts", list(nested(read_artifact))).unwrap_or_default();
        reject_empty(fields, &["requires", "security_epoch", "recalled"]);
        let requires = fields.optional("requires", nested(requirement::read)).unwrap_or_default();
        let provides = fields.optional("provides", list(nested(read_provides))).unwrap_or_default();
        let security_epoch = fields.optional("security_epoch", number).unwrap_or(0);
        let recalled = fields.optional("recalled", flag).unwrap_or(false);
        let signatures = fields.optional("signatures", list(nested(read_signature))).unwrap_or_default();
        let state = if recalled { BundleState::Recalled } else { BundleState::Ready };
        Some(Bundle { id: id?, product: product?, version, artifacts, requires, provides, security_epoch, state, signatures })
    }

    fn print(&self, map: Map) -> Map {
        let provides =
            |provides: &Provides| Map::default().text("name", &provides.name).text("version", provides.version).into_value();
        let signature = |signature: &Signature| {
            Map::default().text("key", &signature.key).optional_text("signature", signature.signature.as_ref()).into_value()
        };
        map.text("id", &self.id)
            .text("product", &self.product)
            .optional_text("version", self.version.as_ref())
            .some_list("artifacts", self.artifacts.iter().map(print_artifact))
            .some_map("requires", requirement::print(&self.requires))
            .some_list("provides", self.provides.iter().map(provides))
            .optional("security_epoch", (self.security_epoch > 0).then(|| Value::number(self.security_epoch)))
            .flag("recalled", self.state == BundleState::Recalled)
            .some_list("signatures", self.signatures.iter().map(signature))
    }
}

fn read_artifact(fields: &mut Fields<'_, '_, '_>) -> Option<Artifact> {
    let name = fields.required("name", text);
    let size = fields.required("size", number);
    let sha256 = fields.required("sha256", hash);
    let base_sha256 = fields.optional("base_sha256", hash);
    let url = fields.optional("url", text);
    let (md5, sha1) = (fields.optional("md5", hash), fields.optional("sha1", hash));
    let digests = Digests { md5, sha1, sha512: fields.optional("sha512", hash) };
    let signature = fields.optional("signature", text);
    let platform = fields.optional("platform", text);
    Some(Artifact { name: name?, size: size?, sha256: sha256?, base_sha256, url, digests, signature, platform })
}

fn read_provides(fields: &mut Fields<'_, '_, '_>) -> Option<Provides> {
    let name = fields.required("name", text);
    let version = fields.required("version", dotted);
    Some(Provides { name: name?, version: version? })
}

fn read_signature(fields: &mut Fields<'_, '_, '_>) -> Option<Signature> {
    let key = fields.required("key", text);
    let signature = fields.optional("signature", text);
    Some(Signature { key: key?, signature })
}

fn print_artifact(artifact: &Artifact) -> Value {
    Map::default()
        .text("name", &artifact.name)
        .put("size", Value::number(artifact.size))
        .text("sha256", &artifact.sha256)
        .optional_text("base_sha256", artifact.base_sha256.as_ref())
        .optional_text("url", artifact.url.as_ref())
        .optional_text("md5", artifact.digests.md5.as_ref())
        .optional_text("sha1", artifact.digests.sha1.as_ref())
        .optional_text("sha512", artifact.digests.sha512.as_ref())
        .optional_text("signature", artifact.signature.as_ref())
        .optional_text("platform", artifact.platform.as_ref())
        .into_value()
}
