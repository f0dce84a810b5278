//! Combines the files of a version.

use tidegate_model::Artifact;
use tidegate_model::limits::ARTIFACTS_MAX;

/// The files of a bundle after an import. Imported files replace the stored ones of their platform, unless all are stored already.
///
/// # Errors
/// There are too many for a bundle.
pub fn merge(stored: &[Artifact], imported: &[Artifact]) -> Result<Vec<Artifact>, String> {
    let new: Vec<_> = imported.iter().filter(|file| !contains(stored, file)).collect();
    let is_replaced = |old: &Artifact| !contains(imported, old) && new.iter().any(|file| file.target() == old.target());
    let mut merged = stored.iter().filter(|old| !is_replaced(old)).cloned().collect();
    new.into_iter().try_for_each(|file| add(&mut merged, file.clone()))?;
    Ok(merged)
}

/// Adds a file unless it is there already. Names are unique in a bundle, so a repeated one gets a directory.
pub(super) fn add(files: &mut Vec<Artifact>, file: Artifact) -> Result<(), String> {
    if contains(files, &file) {
        return Ok(());
    }
    if files.len() >= ARTIFACTS_MAX {
        return Err(format!("a bundle has at most {ARTIFACTS_MAX} files"));
    }
    let platform = Some(file.target()).filter(|target| !target.is_any()).map(|target| target.to_string());
    let directories = platform.into_iter().chain((2..files.len() + 2).map(|number| number.to_string()));
    let name = std::iter::once(file.name.clone())
        .chain(directories.map(|directory| format!("{directory}/{}", file.file_name())))
        .find(|name| files.iter().all(|known| known.name != *name))
        .expect("there are more candidates than files");
    files.push(Artifact { name, ..file });
    Ok(())
}

fn contains(files: &[Artifact], file: &Artifact) -> bool {
    files.iter().any(|known| Artifact { name: file.name.clone(), ..known.clone() } == *file)
}
