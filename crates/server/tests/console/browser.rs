//! A browser without scripts: it keeps cookies, follows redirects and submits the fields of a form.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Duration, Instant};

use crate::nodes::DEADLINE;

#[derive(Clone)]
pub struct Browser {
    pub address: SocketAddr,
    pub cookies: BTreeMap<String, String>,
    /// They replace `host` and `origin`.
    pub headers: BTreeMap<&'static str, &'static str>,
}

pub struct Page {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Browser {
    pub fn new(address: SocketAddr) -> Self {
        Self { address, cookies: BTreeMap::new(), headers: BTreeMap::new() }
    }

    pub async fn get(&mut self, path: &str) -> Page {
        let page = self.send("GET", path, "", "").await;
        self.follow(page).await
    }

    /// Reloads a page until it has `text`.
    pub async fn wait_for(&mut self, path: &str, text: &str) -> Page {
        let (deadline, mut polls) = (Instant::now() + DEADLINE, tokio::time::interval(Duration::from_millis(100)));
        loop {
            let page = self.get(path).await;
            if page.body.contains(text) || polls.tick().await > deadline {
                return page.expect(200, &[text]);
            }
        }
    }

    /// Submits the last form of a page that posts to `action`, with some fields changed.
    pub async fn submit(&mut self, page: &Page, action: &str, changes: &[(&str, &str)]) -> Page {
        let response = self.post(page, action, changes).await;
        self.follow(response).await
    }

    /// Like [`Self::submit`], without following the redirect.
    pub async fn post(&mut self, page: &Page, action: &str, changes: &[(&str, &str)]) -> Page {
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(page.fields(action, changes)).finish();
        self.send("POST", action, "application/x-www-form-urlencoded", &body).await
    }

    pub async fn upload(&mut self, page: &Page, changes: &[(&str, &str)], file: &str, content: &str) -> Page {
        let part = |name: &str, more: &str, value: &str| {
            format!("--cut\r\nContent-Disposition: form-data; name=\"{name}\"{more}\r\n\r\n{value}\r\n")
        };
        let fields: String = page.fields("/actions/create", changes).iter().map(|(name, value)| part(name, "", value)).collect();
        let body = format!("{fields}{}--cut--\r\n", part("file", &format!("; filename=\"{file}\""), content));
        self.send("POST", "/actions/create", "multipart/form-data; boundary=cut", &body).await
    }

    /// Opens the preview of an action, expects `shown` in it, and confirms it.
    pub async fn act(&mut self, url: &str, shown: &[&str]) -> Page {
        let preview = self.get(url).await.expect(200, shown);
        self.submit(&preview, url.split('?').next().unwrap(), &[("reason", "ticket 17")]).await.expect(200, &["Done: "])
    }

    pub async fn sign_in(&mut self, token: &str) -> Page {
        let form = self.get("/").await.expect(401, &["API token"]);
        self.submit(&form, "/sign-in", &[("token", token)]).await
    }

    async fn follow(&mut self, page: Page) -> Page {
        if page.status == 303 { self.send("GET", page.header("location"), "", "").await } else { page }
    }

    /// HTTP/1.0, so that the body ends with the connection.
    pub async fn send(&mut self, method: &str, path: &str, content_type: &str, body: &str) -> Page {
        let (host, origin, length) = (self.address.to_string(), format!("http://{}", self.address), body.len().to_string());
        let cookies = self.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("; ");
        let mut headers = BTreeMap::from([
            ("host", &*host),
            ("origin", &origin),
            ("cookie", &cookies),
            ("content-type", content_type),
            ("content-length", &length),
        ]);
        headers.extend(&self.headers);
        let headers: String =
            headers.iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let (mut stream, mut response) = (TcpStream::connect(self.address).await.unwrap(), String::new());
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n{body}").as_bytes()).await.unwrap();
        tokio::time::timeout(DEADLINE, stream.read_to_string(&mut response)).await.unwrap().unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let set = head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next()?.split_once('='));
        self.cookies.extend(set.map(|(name, value)| (name.to_owned(), value.to_owned())));
        Page { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
    }
}

impl Page {
    /// Asserts the status, and that the body has each text, or lacks it if it begins with `!`.
    #[track_caller]
    pub fn expect(self, status: u16, texts: &[&str]) -> Self {
        let content =
            || between(&self.body, "<main", "</main>").unwrap_or(&self.body).split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(self.status, status, "{}", content());
        for text in texts {
            assert!(
                self.body.contains(text.trim_start_matches('!')) != text.starts_with('!'),
                "expected {text:?} in {}",
                content()
            );
        }
        self
    }

    pub fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    /// The targets of its links and assets.
    pub fn links(&self) -> Vec<String> {
        let starts = [" href=\"", " src=\""].into_iter().flat_map(|attribute| self.body.split(attribute).skip(1));
        starts.map(|rest| unescape(rest.split('"').next().unwrap())).collect()
    }

    fn fields(&self, action: &str, changes: &[(&str, &str)]) -> Vec<(String, String)> {
        let form =
            between(&self.body, &format!("method=\"post\" action=\"{action}\""), "</form>").expect("the page has the form");
        let (mut fields, mut name) = (Vec::new(), "");
        for (tag, text) in form.split('<').filter_map(|element| element.split_once('>')) {
            name = between(tag, " name=\"", "\"").unwrap_or(name);
            let value = match tag.split(' ').next() {
                Some("input") if tag.ends_with(" checked") => Some("on"),
                Some("input") => between(tag, " value=\"", "\""),
                Some("option") if tag.ends_with(" selected") => between(tag, " value=\"", "\""),
                Some("textarea") => text.strip_prefix('\n'),
                _ => None,
            };
            fields.extend(
                value.filter(|_| changes.iter().all(|change| change.0 != name)).map(|value| (name.to_owned(), unescape(value))),
            );
        }
        fields.into_iter().chain(changes.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()))).collect()
    }
}

fn between<'t>(text: &'t str, start: &str, end: &str) -> Option<&'t str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

fn unescape(html: &str) -> String {
    "<>\"'&"
        .chars()
        .fold(html.to_owned(), |text, character| text.replace(&format!("&#{};", u32::from(character)), &character.to_string()))
}
