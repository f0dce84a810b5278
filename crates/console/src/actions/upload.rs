//! Forms with files. Each file streams into the cluster and becomes a hidden field, so that a rejected form keeps it.

use futures_util::{StreamExt as _, TryStreamExt as _};
use multer::Multipart;
use tidegate_admin::{Admin, Caller};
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
    let (mut files, mut bytes_left) = (Params::default(), FORM_BYTES_MAX);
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
            Some(file) => match admin.upload_file(caller, file.clone(), parts).await {
                Ok(artifact) => files.push(UPLOADED, &ticket::encode(&types::Artifact::from(&artifact)))?,
                Err(RequestError::Invalid(fields)) if fields.len() == 1 => {
                    files.push(UPLOAD_ERROR, &format!("file {file}: {}", fields[0].rule))?
                }
                Err(error) => files.push(UPLOAD_ERROR, &format!("file {file} was not stored: {error}"))?,
            },
        }
    }
    if !files.0.is_empty() {
        params.0.retain(|(name, _)| name != UPLOADED && !name.starts_with(PLATFORM));
        params.0.extend(files.0);
    }
    Ok(())
}
