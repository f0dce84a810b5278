//! Forms with files. Each file streams into the cluster and becomes a hidden field, so that a rejected form keeps it.

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use multer::Multipart;
use tidegate_admin::{Admin, Caller};
use tidegate_images::{Ends, Image};
use tidegate_model::Artifact;
use tidegate_planning::images;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result};

use super::ticket;
use crate::limits::FORM_BYTES_MAX;
use crate::params::{Params, collect};

/// The field with the artifact of an uploaded file.
pub const UPLOADED: &str = "uploaded";
/// The field that says why a file was not stored.
pub const UPLOAD_ERROR: &str = "upload_error";
/// The prefix of the field with a file's platform.
pub const PLATFORM: &str = "platform-";

/// Reads the fields into `params`. No file is stored unless the fields before it are genuine. New files replace the earlier ones.
pub async fn read_upload(
    admin: &Admin,
    caller: &Caller,
    mut form: Multipart<'static>,
    params: &mut Params,
    is_genuine: &(dyn Fn(&Params) -> bool + Sync),
) -> Result<()> {
    let malformed = |error: multer::Error| RequestError::field("form", "", error.to_string());
    let (mut files, mut bytes_left) = (Vec::new(), FORM_BYTES_MAX);
    while let Some(field) = form.next_field().await.map_err(malformed)? {
        let name = field.name().unwrap_or_default().to_owned();
        let file_name = field.file_name().and_then(|path| path.rsplit(['/', '\\']).next()).map(str::to_owned);
        let parts = field.map_err(malformed).boxed();
        match file_name {
            None => {
                let value = collect(parts, bytes_left).await?;
                bytes_left -= value.len();
                params.push(&name, &String::from_utf8_lossy(&value))?;
            }
            Some(file) if file.is_empty() || !is_genuine(params) => {}
            Some(file) => match store(admin, caller, &file, parts).await {
                Ok(stored) => files.push(stored),
                Err(RequestError::Invalid(fields)) if fields.len() == 1 => {
                    params.push(UPLOAD_ERROR, &format!("file {file}: {}", fields[0].rule))?
                }
                Err(error) => params.push(UPLOAD_ERROR, &format!("file {file} was not stored: {error}"))?,
            },
        }
    }
    if !files.is_empty() || params.optional(UPLOAD_ERROR).is_some() {
        params.0.retain(|(name, _)| name != UPLOADED && !name.starts_with(PLATFORM));
    }
    if let ([stated], None) =
        (&images::versions(files.iter().filter_map(|(_, image)| image.as_ref()))[..], params.optional("version"))
    {
        params.0.retain(|(name, _)| name != "version");
        params.push("version", stated)?;
    }
    for (mut artifact, image) in files {
        images::describe(&mut artifact, image.as_ref(), images::Options::default(), params.get("version"))
            .expect("no option names a board");
        params.push(UPLOADED, &ticket::encode(&types::Artifact::from(&artifact)))?;
    }
    Ok(())
}

/// Uploads a file, and reads its metadata on the way. The preview shows an unreadable image as a file for all devices.
async fn store(
    admin: &Admin,
    caller: &Caller,
    name: &str,
    parts: BoxStream<'_, Result<Bytes>>,
) -> Result<(Artifact, Option<Image>)> {
    let mut ends = Ends::default();
    let artifact = admin.upload_file(caller, name.to_owned(), parts.inspect_ok(|part| ends.push(part)).boxed()).await?;
    match tidegate_images::read(name, ends) {
        Err(error @ tidegate_images::Error::Truncated) => Err(RequestError::field("file", name, error.to_string())),
        image => Ok((artifact, image.ok().flatten())),
    }
}
