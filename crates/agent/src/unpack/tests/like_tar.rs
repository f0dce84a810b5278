//! Compares what is unpacked with what GNU tar unpacks, and with the times that `unzip` sets.

use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

use super::*;

/// One line per entry: name, type, link count, modification time, and content or link target.
fn listing(root: &Path, dir: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let found = path.symlink_metadata().unwrap();
        let content = match found.file_type() {
            kind if kind.is_symlink() => format!("link {:?}", fs::read_link(&path).unwrap()),
            kind if kind.is_dir() => format!("directory {:?}", listing(root, &path)),
            _ => format!("file {}", hex::encode(<sha2::Sha256 as sha2::Digest>::digest(fs::read(&path).unwrap()))),
        };
        let name = path.strip_prefix(root).unwrap().display();
        lines.push(format!("{name} x{} {}.{:09} {content}", found.nlink(), found.mtime(), found.mtime_nsec()));
    }
    lines.sort();
    lines
}

#[test]
fn contents_links_and_times_are_those_of_tar() {
    for pack in [
        "ln conf/base conf/hard; ln -s base conf/soft; touch -hd '2001-02-03' conf/soft conf; tar cf $A .",
        "find . | tar cf $A -T -",
        "ln -s base conf/soft; cp -al conf copy; tar cf $A .",
        "ln -s base active; tar cf $A .; rm active; echo new >active; tar rf $A ./active",
        "echo old >active; tar cf $A .; ln -sf conf/base active; tar rf $A ./active",
        "ln conf/base hard; tar cf $A ./run ./conf ./hard; rm conf/base; echo new >conf/base; tar rf $A ./conf",
        "mkdir a; touch b; ln -s a c; tar cf $A .; rm -r a b c; touch a; mkdir b c; tar rf $A ./a ./b ./c",
        "touch -d '2021-03-04 12:00:00.123456789' conf/base; touch -d '1960-01-01' run; tar cf $A --format=posix .",
        "touch -d '1960-01-01' run; tar cf $A --format=gnu .",
        "truncate -s 1M holes; echo middle >>holes; truncate -s 2M holes; tar cSf $A --format=posix .",
        "truncate -s 1M holes; echo end >>holes; tar cSf $A --format=gnu .",
    ] {
        let temp = tempfile::tempdir().unwrap();
        let [archive, ours, theirs] = ["archive", "ours", "theirs"].map(|name| temp.path().join(name));
        let script = format!(
            "mkdir -p theirs source/conf; cd source; echo default >conf/base; echo '#!/bin/sh' >run; touch -d '2020-01-01' run conf/base; \
             {pack}; tar xf $A --delay-directory-restore --warning=none -C ../theirs"
        );
        let status = Command::new("sh").args(["-ec", &script]).current_dir(&temp).env("A", &archive).status().unwrap();
        assert!(status.success(), "{pack}");
        unpack(&archive, &ours, Path::new("run")).unwrap_or_else(|error| panic!("{pack}: {error:?}"));
        assert_eq!(listing(&ours, &ours), listing(&theirs, &theirs), "{pack}");
    }
}

#[test]
fn a_zip_entry_has_its_unix_time_or_else_its_local_time() {
    let dos = zip::DateTime::from_date_and_time(2021, 3, 4, 12, 0, 0).ok();
    let zone = jiff::tz::TimeZone::posix("CET-1").unwrap();
    assert_eq!(times::of_zip([].into_iter(), dos, &zone).unwrap().to_string(), "2021-03-04T11:00:00Z");

    let temp = tempfile::tempdir().unwrap();
    let (archive, into) = (temp.path().join("archive"), temp.path().join("app"));
    // Made by Info-ZIP with `zip -ry`, from `run` and the link `soft`, dated 2021-03-04T12:00:01Z.
    fs::write(&archive, include_bytes!("info-zip.zip")).unwrap();
    unpack(&archive, &into, Path::new("run")).unwrap();
    assert_eq!(into.join("run").metadata().unwrap().mtime(), 1_614_859_201);
    assert_eq!(fs::read_link(into.join("soft")).unwrap(), Path::new("run"));
}
