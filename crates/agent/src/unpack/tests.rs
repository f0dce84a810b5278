//! Archives as people make them, and as they must not be.

mod like_tar;

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, EntryType, Header};

use super::*;

/// Unpacks entries (type, name, content or link target), and lists `bin`.
fn check(entries: &[(EntryType, &str, &str)]) -> Result<Vec<String>, String> {
    let dir = tempfile::tempdir().unwrap();
    let mut builder = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (kind, name, content) in entries {
        let mut header = Header::new_ustar();
        // Not with `set_path`, which refuses what is tested here.
        header.as_mut_bytes()[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(*kind);
        header.set_mode(0o644);
        let data = if matches!(kind, EntryType::Regular) { content.as_bytes() } else { b"" };
        if data.is_empty() {
            header.as_mut_bytes()[157..157 + content.len()].copy_from_slice(content.as_bytes());
        }
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data).unwrap();
    }
    let bytes = builder.into_inner().unwrap().finish().unwrap();
    let archive = dir.path().join("archive");
    File::create(&archive).unwrap().write_all(&bytes).unwrap();
    let into = dir.path().join("deep/app");
    fs::create_dir(dir.path().join("deep")).unwrap();
    let unpacked = unpack(&archive, &into, Path::new("bin/app"));
    assert!(!dir.path().join("evil").exists() && !dir.path().join("deep/evil").exists(), "written outside");
    assert_eq!(into.exists(), unpacked.is_ok(), "half of it is there");
    unpacked.map_err(|error| error.to_string())?;
    let mut names: Vec<String> =
        fs::read_dir(into.join("bin")).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    Ok(names)
}

const APP: (EntryType, &str, &str) = (EntryType::Regular, "bin/app", "#!/bin/sh");

#[test]
fn entries_within_the_root_are_unpacked() {
    let entries = [APP, (EntryType::Symlink, "bin/same", "../bin/app"), (EntryType::Link, "./bin/twin", "bin/app")];
    assert_eq!(check(&entries).unwrap(), ["app", "same", "twin"]);
}

#[test]
fn path_traversal_is_rejected() {
    let link = EntryType::Symlink;
    for (entries, rule) in [
        (vec![APP, (EntryType::Regular, "../evil", "x")], "../evil must not point outside the archive"),
        (vec![APP, (EntryType::Regular, "/evil", "x")], "/evil must not point outside the archive"),
        (vec![APP, (EntryType::Regular, "a/../../evil", "x")], "a/../../evil must not point outside the archive"),
        (vec![APP, (link, "out", ".."), (link, "out/evil", "x")], "out/evil must not point outside the archive"),
        (
            vec![APP, (link, "out", ".."), (EntryType::Link, "twin", "out/../archive")],
            "out/../archive must not point outside the archive",
        ),
        (vec![APP, (link, "a", "bin"), (link, "a/evil", "app")], "a/evil must not point outside the archive"),
        (vec![APP, (EntryType::Link, "out", "../archive")], "../archive must not point outside the archive"),
        (vec![APP, (EntryType::Fifo, "pipe", "")], "pipe must be a file, a directory or a link"),
        (vec![APP, (EntryType::Block, "disk", "")], "disk must be a file, a directory or a link"),
        (vec![(EntryType::Regular, "other", "x")], "has no file bin/app"),
    ] {
        assert_eq!(check(&entries).unwrap_err(), rule);
    }
}

/// Unpacks an archive, and returns the content of its entry point.
fn program(bytes: &[u8]) -> Result<String, String> {
    let dir = tempfile::tempdir().unwrap();
    let (archive, into) = (dir.path().join("archive"), dir.path().join("app"));
    fs::write(&archive, bytes).unwrap();
    unpack(&archive, &into, Path::new("bin/app")).map_err(|error| tidegate_platform::causes(&error))?;
    assert!(fs::metadata(into.join("bin/app")).unwrap().permissions().mode() & 0o100 != 0, "it can be run");
    Ok(fs::read_to_string(into.join("bin/app")).unwrap())
}

#[test]
fn zip_archives_are_unpacked_by_the_same_rules() {
    let zipped = |name: &str| {
        let mut writer = zip::ZipWriter::new(io::Cursor::new(Vec::new()));
        let options = zip::write::SimpleFileOptions::default();
        for (name, content) in [("bin/app", "hello".repeat(99)), (name, "other".to_owned())] {
            writer.start_file(name, options).unwrap();
            writer.write_all(content.as_bytes()).unwrap();
        }
        writer.finish().unwrap().into_inner()
    };
    assert_eq!(program(&zipped("other")).unwrap(), "hello".repeat(99));
    assert_eq!(program(&zipped("../evil")).unwrap_err(), "../evil must not point outside the archive");
    assert!(program(&zipped("other")[..150]).unwrap_err().starts_with("the archive cannot be read"));
}

#[test]
fn zstandard_may_come_in_several_frames() {
    let mut builder = Builder::new(Vec::new());
    let mut header = Header::new_gnu();
    header.set_size(5);
    header.set_mode(0o644);
    builder.append_data(&mut header, "bin/app", b"hello".as_slice()).unwrap();
    let tar = builder.into_inner().unwrap();
    assert_eq!(program(&tar).unwrap(), "hello");
    let frame = |part: &[u8]| zstd::encode_all(part, 1).unwrap();
    assert_eq!(program(&[frame(&tar[..512]), frame(&tar[512..])].concat()).unwrap(), "hello");
    assert!(program(&frame(&tar[..514])).is_err());
    assert!(program(b"nonsense").unwrap_err().starts_with("must be a zip archive"));
}

#[test]
fn a_link_in_the_way_of_a_file_is_not_followed() {
    let entries = [(EntryType::Symlink, "bin", "elsewhere"), APP];
    // The file creates the directory, and the link does not replace it.
    assert!(check(&entries).is_err());
}

fn tar_of(files: &[(&str, u32, &str)]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (name, mode, content) in files {
        let mut header = Header::new_gnu();
        header.set_entry_type(if name.ends_with('/') { EntryType::Directory } else { EntryType::Regular });
        header.set_size(content.len() as u64);
        header.set_mode(*mode);
        builder.append_data(&mut header, name, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

/// Unpacks an archive, and returns the modes of these paths.
fn modes<const N: usize>(bytes: &[u8], paths: [&str; N]) -> [u32; N] {
    let dir = tempfile::tempdir().unwrap();
    let (archive, into) = (dir.path().join("archive"), dir.path().join("app"));
    fs::write(&archive, bytes).unwrap();
    unpack(&archive, &into, Path::new("bin/app")).unwrap();
    paths.map(|path| fs::metadata(into.join(path)).unwrap().permissions().mode() & 0o7777)
}

#[test]
fn permission_bits_are_kept_unless_they_are_unsafe() {
    let files = [("bin/app", 0o4777, ""), ("www/index.html", 0o644, ""), ("keys/", 0o500, ""), ("keys/key", 0o600, "#!")];
    let paths = ["", "bin/app", "www", "www/index.html", "keys", "keys/key"];
    assert_eq!(modes(&tar_of(&files), paths), [0o755, 0o755, 0o755, 0o644, 0o700, 0o600]);
}

#[test]
fn a_versioned_top_directory_is_removed() {
    assert_eq!(program(&tar_of(&[("app-1.2/bin/app", 0o755, "hello"), ("._app-1.2", 0o644, "")])).unwrap(), "hello");
    let two = tar_of(&[("a/bin/app", 0o755, ""), ("b/bin/app", 0o755, "")]);
    assert_eq!(program(&two).unwrap_err(), "has no file bin/app");
}

#[test]
fn a_zip_archive_from_windows_has_backslashes_and_no_modes() {
    let mut writer = zip::ZipWriter::new(io::Cursor::new(Vec::new()));
    for (name, content) in
        [("app\\bin\\", ""), ("app\\bin\\app", "#!/bin/sh"), ("app\\bin\\tool", "\x7fELF"), ("app\\data", "text")]
    {
        writer.start_file(name, zip::write::SimpleFileOptions::default().unix_permissions(0)).unwrap();
        writer.write_all(content.as_bytes()).unwrap();
    }
    let bytes = writer.finish().unwrap().into_inner();
    assert_eq!(modes(&bytes, ["bin", "bin/app", "bin/tool", "data"]), [0o755, 0o755, 0o755, 0o644]);
}

#[test]
fn every_compression_is_detected_by_content() {
    let tar = tar_of(&[("bin/app", 0o755, "hello")]);
    let bzip2 = |part: &[u8]| {
        let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
        encoder.write_all(part).unwrap();
        encoder.finish().unwrap()
    };
    // `pzstd` begins with a skippable frame.
    let skippable = [&[0x50, 0x2a, 0x4d, 0x18, 4, 0, 0, 0, 0, 0, 0, 0][..], &zstd::encode_all(&*tar, 1).unwrap()].concat();
    for bytes in [[bzip2(&tar[..512]), bzip2(&tar[512..])].concat(), skippable, include_bytes!("two-streams.tar.xz").to_vec()] {
        assert_eq!(program(&bytes).unwrap(), "hello");
        assert!(program(&bytes[..30]).is_err());
    }
}

#[test]
fn a_link_may_point_outside_but_nothing_is_changed_through_it() {
    let outside = tempfile::Builder::new().tempfile_in("/tmp").unwrap();
    let (target, before) = (outside.path().to_str().unwrap(), outside.as_file().metadata().unwrap().permissions());
    let links = [(EntryType::Symlink, "bin/python3", target), (EntryType::Symlink, "bin/app", "python3")];
    assert_eq!(check(&links).unwrap(), ["app", "python3"]);
    assert_eq!(check(&[links[0], links[1], (EntryType::Regular, "bin/python3", "x")]).unwrap(), ["app", "python3"]);
    let after = outside.as_file().metadata().unwrap();
    assert_eq!((after.permissions(), after.len()), (before, 0));
}
