//! Files that the tests assemble. `cargo xtask interop images` reads those of the real tools.

use std::io::{Cursor, Write as _};

use super::*;
use crate::limits::{DEPTH_MAX, PART_BYTES_MAX};

fn ota(metadata: &[u8]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file("META-INF/com/android/metadata", zip::write::SimpleFileOptions::default()).unwrap();
    zip.write_all(metadata).unwrap();
    zip.finish().unwrap().into_inner()
}

fn swu(description: &str) -> Vec<u8> {
    format!("070702{:048}{:08X}{:032}{:08X}{:08}sw-description\0\0\0\0{description}TRAILER!!!", 0, description.len(), 0, 15, 0)
        .into_bytes()
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, *content).unwrap();
    }
    archive.into_inner().unwrap()
}

fn mender(depends: &str) -> Vec<u8> {
    let main = r#"{"artifact_provides":{"artifact_name":"r2"},"artifact_depends":{"device_type":["pi3","pi4"]}}"#;
    let payload = format!(r#"{{"artifact_depends":{depends}}}"#);
    let header = tar(&[("header-info", main.as_bytes()), ("headers/0000/type-info", payload.as_bytes())]);
    tar(&[("version", b"{}"), ("manifest", b""), ("header.tar.zst", &zstd::encode_all(&header[..], 1).unwrap())])
}

/// A `verity` bundle.
fn raucb(manifest: &str) -> Vec<u8> {
    let der = |parts: &[&[u8]]| {
        [&[0x30, 0x82][..], &u16::try_from(parts.concat().len()).unwrap().to_be_bytes(), &parts.concat()].concat()
    };
    let content = der(&[&der(&[]), &der(&[&der(&[manifest.as_bytes()])])]);
    let cms = der(&[&der(&[&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 2]]), &der(&[&der(&[&der(&[]), &der(&[]), &content])])]);
    [&b"hsqs"[..], &cms, &(cms.len() as u64).to_be_bytes()].concat()
}

/// `VERSION BOARDS REVISIONS FROM`, or the error.
fn summary(name: &str, file: &[u8]) -> String {
    match read(name, Cursor::new(file)) {
        Ok(Some(it)) => {
            format!("{} {:?} {:?} {:?}", it.version.unwrap_or_default(), it.boards, it.revisions, it.from).replace('"', "")
        }
        Ok(None) => "no image".to_owned(),
        Err(error) => error.to_string(),
    }
}

const OTA: &str =
    "\u{feff}pre-device=heron|egret\r\npost-build-incremental=b2\r\npre-build-incremental=b1\r\npost-timestamp=7\r\n";
const MANIFEST: &str = "[image.rootfs]\nversion=9\n[update]\r\ncompatible = Acme Gateway\nversion=2.0\n";
const BOARDS: &str = r#"software = { version = "2.0"; # a comment
    gw100: { hardware-compatibility: ["1.0", "1.1"]; stable: { copy1: { images: ({ filename = "a"; }); }; }; };
    /* another */ gw200 = { hardware-compatibility = ["2.0"]; files: (); }; }"#;

#[test]
fn each_format_states_its_version_and_hardware() {
    assert_eq!(summary("a.zip", &ota(OTA.as_bytes())), "b2 [heron, egret] [] [b1]");
    assert_eq!(summary("a.swu", &swu(BOARDS)), "2.0 [gw100, gw200] [1.0, 1.1, 2.0] []");
    assert_eq!(summary("a.raucb", &raucb(MANIFEST)), "2.0 [Acme Gateway] [] []");
    assert_eq!(summary("renamed.bin", &mender(r#"{"artifact_name":"r1"}"#)), "r2 [pi3, pi4] [] [r1]");
    let delta = read("a.mender", Cursor::new(mender(r#"{"rootfs-image.checksum":"ab"}"#))).unwrap().unwrap();
    assert_eq!(delta.needs, [("rootfs-image.checksum".to_owned(), vec!["ab".to_owned()])]);
}

#[test]
fn a_selection_of_swupdate_is_no_board() {
    let selection = r#"software = { version = "2"; hardware-compatibility: ["1.0"]; stable = { copy1 = { images: (); }; }; }"#;
    assert_eq!(summary("a.swu", &swu(selection)), "2 [] [1.0] []");
    let json = r##"{"software": {"version": "2", "hardware-compatibility": ["#RE:^1"], "images": []}}"##;
    assert_eq!(summary("a.swu", &swu(json)), "2 [] [] []");
}

#[test]
fn an_unreadable_file_is_an_error_only_if_its_name_promises_an_image() {
    assert_eq!(summary("a.SWU", &swu("ciphertext")), "it is encrypted, or in an unknown format");
    assert_eq!(summary("a.raucb", b""), "it is encrypted, or in an unknown format");
    assert_eq!([summary("initrd", &swu("ciphertext")), summary("app.tar", &tar(&[("version", b"1")]))], ["no image"; 2]);
}

#[test]
fn a_package_that_lacks_any_part_of_its_trailer_or_signature_is_truncated() {
    let mut package = ota(OTA.as_bytes());
    package.splice(package.len() - 2.., 300_u16.to_le_bytes().into_iter().chain([7; 300]));
    assert!(read("a.zip", Cursor::new(&package)).is_ok());
    for missing in 1..400 {
        assert_eq!(summary("a.zip", &package[..package.len() - missing]), "it is truncated", "{missing} bytes");
    }
}

#[test]
fn a_file_that_ends_in_its_payload_is_truncated() {
    let payload = [7; 3_000];
    let artifact = mender("{}");
    let artifact = [&artifact[..artifact.len() - 1024], &tar(&[("data/0000.tar", &payload)])].concat();
    let (package, image, bundle) = (ota(OTA.as_bytes()), swu(BOARDS), raucb(MANIFEST));
    for (name, file, missing) in
        [("a.mender", artifact, 2_000), ("a.zip", package, 30), ("a.swu", image, 5), ("a.raucb", bundle, 20)]
    {
        assert!(read(name, Cursor::new(&file)).is_ok(), "{name}");
        assert_eq!(summary(name, &file[..file.len() - missing]), "it is truncated", "{name}");
    }
}

#[test]
fn reading_stops_at_the_limits() {
    let large = vec![b'\n'; usize::try_from(PART_BYTES_MAX).unwrap() + 1];
    assert_eq!(summary("a.zip", &ota(&large)), "its metadata is larger than 4 MiB");
    let deep = format!("software = {}1;{}", "{ a = ".repeat(DEPTH_MAX + 1), "};".repeat(DEPTH_MAX + 1));
    assert_eq!(summary("a.swu", &swu(&deep)), "its sw-description is malformed");
}

#[test]
fn the_ends_of_a_stream_are_enough() {
    for gap in [0, limits::END_BYTES, 3 * limits::END_BYTES] {
        let (mut ends, bundle) = (Ends::default(), raucb(MANIFEST));
        [&bundle[..4], &vec![0; gap], &bundle[4..]].concat().chunks(100_000).for_each(|part| ends.push(part));
        assert_eq!(read("a.raucb", ends).unwrap().unwrap().boards, ["Acme Gateway"]);
    }
}

proptest::proptest! {
    #[test]
    fn no_damage_causes_a_panic(format in 0..4_usize, edits: Vec<(proptest::sample::Index, u8)>, end: proptest::sample::Index, is_cut: bool) {
        let mut file = [ota(OTA.as_bytes()), swu(BOARDS), raucb(MANIFEST), mender("{}")][format].clone();
        edits.iter().take(4).for_each(|(at, byte)| *at.get_mut(&mut file) = *byte);
        file.truncate(if is_cut { end.index(file.len()) } else { file.len() });
        let _read = read("a.swu", Cursor::new(file));
    }
}
