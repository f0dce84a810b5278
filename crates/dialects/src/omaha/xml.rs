//! The XML encoding of Omaha. Some clients do not escape machine aliases, so the parser skips what is malformed.

use std::fmt::Write as _;

use quick_xml::escape::{escape, unescape};
use quick_xml::events::{BytesStart, Event};

use super::events::RawEvent;
use super::{App, AppResponse, OmahaRequest, extra_files, split, update_file};
use crate::artifact::base64_of_hex;

/// The well-formed attributes of a tag.
fn attributes(tag: &BytesStart<'_>) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for attribute in tag.attributes().with_checks(false).flatten() {
        let text = String::from_utf8_lossy(&attribute.value).into_owned();
        let value = unescape(&text).map(|value| value.into_owned()).unwrap_or(text);
        found.push((String::from_utf8_lossy(attribute.key.as_ref()).to_ascii_lowercase(), value));
    }
    found
}

pub(super) fn read(text: &str) -> OmahaRequest {
    let mut reader = quick_xml::Reader::from_str(text);
    reader.config_mut().check_end_names = false;
    reader.config_mut().allow_unmatched_ends = true;
    let (mut apps, mut session, mut platform) = (Vec::<App>::new(), String::new(), String::new());
    let (mut arch, mut source) = (String::new(), String::new());
    loop {
        let tag = match reader.read_event() {
            Ok(Event::Start(tag) | Event::Empty(tag)) => tag,
            Ok(Event::Eof) | Err(_) => break,
            Ok(_) => continue,
        };
        let attributes = attributes(&tag);
        let of = |name: &str| attributes.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value.as_str());
        match (tag.name().as_ref(), apps.last_mut()) {
            (b"request", _) => (session, source) = (of("sessionid").to_owned(), of("installsource").to_owned()),
            (b"os", _) => (platform, arch) = (of("platform").to_owned(), of("arch").to_owned()),
            (b"app", _) => {
                let mut app = App { appid: of("appid").to_owned(), version: of("version").to_owned(), ..App::default() };
                let own = [of("machineid"), of("userid"), of("iid")];
                app.device = own.into_iter().find(|id| !id.is_empty()).unwrap_or_default().to_owned();
                app.session = if of("bootid").is_empty() { session.clone() } else { of("bootid").to_owned() };
                app.is_on_demand = [&source, of("installsource")].iter().any(|source| source.starts_with("ondemand"));
                app.add_attribute("cohort", of("track"));
                app.add_attribute(tidegate_model::identity::BOOT_ATTRIBUTE, of("bootid"));
                // Flatcar reports its architecture only in the board name: amd64-usr.
                app.add_attribute("arch", of("board").split('-').next().unwrap_or_default());
                app.add_attribute("arch", &arch);
                for name in ["board", "oem", "hardware_class"] {
                    app.add_attribute(name, of(name));
                }
                app.add_attribute("platform", &platform);
                apps.push(app);
            }
            (b"updatecheck", Some(app)) => app.has_updatecheck = true,
            (b"ping", Some(app)) => app.has_ping = true,
            (b"event", Some(app)) => app.events.push(RawEvent {
                kind: of("eventtype").parse().unwrap_or(0),
                result: of("eventresult").parse().unwrap_or(1),
                error_code: of("errorcode").to_owned(),
                previous_version: of("previousversion").to_owned(),
            }),
            _ => {} // Other elements are ignored.
        }
    }
    OmahaRequest { apps }
}

pub(super) fn write<'r, 'a: 'r>(responses: impl Iterator<Item = (&'r App, &'r AppResponse<'a>)>) -> String {
    let mut out = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<response protocol=\"3.0\" server=\"tidegate\">\
                   <daystart elapsed_seconds=\"0\"/>"
        .to_owned();
    for (app, response) in responses {
        let status = if matches!(response, AppResponse::Unknown) { "error-unknownApplication" } else { "ok" };
        out.push_str(&format!("<app appid=\"{}\" status=\"{status}\">", escape(app.appid.as_str())));
        if app.has_ping {
            out.push_str("<ping status=\"ok\"/>");
        }
        out.push_str(&"<event status=\"ok\"/>".repeat(app.events.len()));
        if app.has_updatecheck {
            updatecheck(&mut out, response);
        }
        out.push_str("</app>");
    }
    out + "</response>\n"
}

fn updatecheck(out: &mut String, response: &AppResponse<'_>) {
    let (offer, retry_after_s) = match response {
        AppResponse::Unknown => return out.push_str("<updatecheck status=\"error-internal\"/>"),
        AppResponse::NoUpdate { retry_after_s } => (None, retry_after_s),
        AppResponse::Update { offer, retry_after_s } => (Some(offer), retry_after_s),
    };
    let Some((offer, artifact)) = offer.and_then(|offer| Some((offer, update_file(offer)?))) else {
        return out.push_str(&format!("<updatecheck status=\"noupdate\" PollInterval=\"{retry_after_s}\"/>"));
    };
    let (codebase, name) = split(artifact.url.as_deref().unwrap_or_default());
    let sha1 = base64_of_hex(artifact.digests.sha1.as_deref().unwrap_or_default());
    let extra = |file: &tidegate_model::Artifact| {
        let (name, sha1) = (split(file.url.as_deref().unwrap_or_default()).1, file.digests.sha1.as_deref().unwrap_or_default());
        let (name, sha1, size, sha256) = (escape(name), base64_of_hex(sha1), file.size, &file.sha256);
        format!("<package name=\"{name}\" hash=\"{sha1}\" size=\"{size}\" required=\"false\" hash_sha256=\"{sha256}\"/>")
    };
    let extras: String = extra_files(offer, artifact).map(extra).collect();
    let deadline = if offer.is_critical() { " deadline=\"now\"" } else { "" };
    write!(
        out,
        "<updatecheck status=\"ok\" PollInterval=\"{retry_after_s}\"><urls><url codebase=\"{}\"/></urls><manifest version=\"{}\">\
         <packages><package name=\"{}\" hash=\"{sha1}\" size=\"{}\" required=\"true\" hash_sha256=\"{}\"/>{extras}</packages>\
         <actions><action event=\"postinstall\" sha256=\"{}\" DisablePayloadBackoff=\"true\" needsadmin=\"false\"{deadline}/></actions>\
         </manifest></updatecheck>",
        escape(codebase),
        escape(&*offer.semantic_version()),
        escape(name),
        artifact.size,
        artifact.sha256,
        base64_of_hex(&artifact.sha256),
    )
    .expect("writing to a string cannot fail");
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::artifact::testing::{artifact, offer};

    const FLATCAR: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<request protocol="3.0" version="update_engine-0.4.10" installsource="scheduler" ismachine="1">
 <os platform="CoreOS" version="Chateau" sp="4081.0.0_x86_64"/>
 <app appid="{E96281A6-d1af-4bde-9a0a-97b76e56dc57}" version="4081.0.0" track="stable" machineid="m1" bootid="{b1}" oem="qemu" board="amd64-usr">
  <ping active="1"/><updatecheck/><event eventtype="3" eventresult="2" previousversion="4054.0.0"/>
 </app></request>"#;

    #[test]
    fn identity_and_events_are_parsed() {
        let request = read(FLATCAR);
        let [app] = request.apps.as_slice() else { panic!("there is one app") };
        assert_eq!(
            (app.product(), app.device.as_str(), app.has_updatecheck),
            ("E96281A6-d1af-4bde-9a0a-97b76e56dc57", "m1", true)
        );
        let check = app.to_check("os").unwrap();
        assert_eq!(
            (check.attribute("cohort"), check.attribute("arch"), check.version.as_deref()),
            (Some("stable"), Some("amd64"), Some("4081.0.0"))
        );
        assert!(app.update_events()[0].is_after_update);
    }

    #[test]
    fn an_update_has_both_digests_and_an_action() {
        let (request, artifacts) = (read(FLATCAR), [artifact()]);
        let update = AppResponse::Update { offer: &offer(&artifacts), retry_after_s: 300 };
        let response = write([(&request.apps[0], &update)].into_iter());
        for part in [
            r#"<app appid="{E96281A6-d1af-4bde-9a0a-97b76e56dc57}" status="ok"><ping status="ok"/><event status="ok"/>"#,
            r#"<updatecheck status="ok" PollInterval="300"><urls><url codebase="https://dl.example/2.0.0/"/></urls><manifest version="2.0.0">"#,
            r#"<package name="app.AppImage" hash="qZk+NkcGgWq6PiVxeFDCbJzQ2J0=" size="3" required="true" "#,
            r#"<action event="postinstall" sha256="ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=" "#,
        ] {
            assert!(response.contains(part), "{part}\n{response}");
        }
        let nothing = write([(&request.apps[0], &AppResponse::NoUpdate { retry_after_s: 7 })].into_iter());
        assert!(nothing.contains(r#"<updatecheck status="noupdate" PollInterval="7"/>"#), "{nothing}");
        let unknown = write([(&request.apps[0], &AppResponse::Unknown)].into_iter());
        assert!(unknown.contains(r#"status="error-unknownApplication""#), "{unknown}");
    }

    #[test]
    fn extra_files_follow_the_update() {
        let built_for = crate::artifact::testing::built_for;
        let files = [built_for("oem.gz", "linux-x64;extra"), built_for("update.gz", "linux-x64"), built_for("x", "arm64;extra")];
        let update = AppResponse::Update { offer: &offer(&files), retry_after_s: 300 };
        let response = write([(&read(FLATCAR).apps[0], &update)].into_iter());
        let names: Vec<_> = response.split("<package name=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(names, ["update.gz", "oem.gz"]);
    }

    #[test]
    fn an_unescaped_alias_is_tolerated() {
        for alias in ["Tom & Jerry", "a < b", "&bad;", "é"] {
            let text = FLATCAR.replace("oem=\"qemu\"", &format!("machinealias=\"{alias}\" oem=\"qemu\""));
            let request = read(&text);
            assert!(request.apps.len() == 1 && request.apps[0].has_updatecheck, "{alias}: {request:?}");
        }
    }

    proptest::proptest! {
        #[test]
        fn no_input_causes_a_panic(text in ".{0,400}") {
            let request = read(&text);
            let responses: Vec<_> = request.apps.iter().map(|app| (app, &AppResponse::Unknown)).collect();
            write(responses.into_iter());
        }

        #[test]
        fn an_id_is_echoed_as_text(id in "[ -~]{1,40}") {
            let text = format!("<request><app appid=\"{}\"><updatecheck/></app></request>", escape(id.as_str()));
            let request = read(&text);
            proptest::prop_assert_eq!(&request.apps[0].appid, &id);
            let response = write([(&request.apps[0], &AppResponse::Unknown)].into_iter());
            proptest::prop_assert_eq!(&read(&response).apps[0].appid, &id);
        }
    }
}
