//! Files in an S3-compatible store. Requests are signed by `rusty-s3`.

use super::http::{Head, HttpServer, Output, Request, Trouble};
use super::place::{Item, SCHEME};
use super::settings::{Settings, Surroundings};
use crate::exit::{Exit, Failure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use grevy_cli::tls;
use md5::{Digest, Md5};
use rusty_s3::actions::ListObjectsV2;
use rusty_s3::{Bucket, Credentials, Method, S3Action};
use std::env;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::Duration;
use url::{Position, Url};

/// Time limit for connecting.
const CONNECTING: Duration = Duration::from_secs(10);
/// Longest time without any progress.
const PATIENCE: Duration = Duration::from_secs(120);
/// Time for which a signature is valid. It only has to be valid when a request begins.
const VALIDITY: Duration = Duration::from_secs(900);
/// Pauses before a request is repeated. Stores refuse some requests when they are busy.
const PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];
/// Most bytes that a store takes in one request.
const MOST: u64 = 5 << 30;
/// Largest listing or error, in bytes.
const MAX_TEXT: u64 = 16 << 20;

/// A part of a bucket.
pub struct Store {
    bucket: Bucket,
    credentials: Credentials,
    /// The beginning of all names here: empty, or with a `/` at its end.
    prefix: String,
    http: HttpServer,
}

/// A request's answer: its beginning, and the text of a refusal.
struct Answer {
    head: Head,
    refusal: String,
}

impl Store {
    /// Opens `BUCKET/PREFIX`. Asks for nothing yet.
    pub fn open(address: &str) -> Result<Self, Failure> {
        let (name, prefix) = address.split_once('/').unwrap_or((address, ""));
        let prefix = prefix.trim_matches('/');
        let is_odd = |part: &str| ["", ".", ".."].contains(&part);
        if name.is_empty() || (!prefix.is_empty() && prefix.split('/').any(is_odd)) {
            let text = format!("{SCHEME}{address} is no address; write {SCHEME}BUCKET/PREFIX");
            return Err(Failure::usage(text));
        }
        let surroundings = Surroundings {
            variable: &|name| env::var(name).ok(),
            read: &|path| {
                let text = fs::read_to_string(path);
                text.map_err(|error| Failure::file(path, "read", &error).message)
            },
        };
        let settings = Settings::find(name, &surroundings).map_err(Failure::usage)?;
        let bucket = Bucket::new(
            settings.endpoint,
            settings.style,
            name.to_owned(),
            settings.region,
        );
        let bucket = bucket.map_err(|error| {
            Failure::usage(format!("{name} cannot be the name of a bucket: {error}"))
        })?;
        let url = bucket.base_url();
        let tls = match url.scheme() {
            "https" => Some(tls::trusting(settings.authorities).map_err(Failure::usage)?),
            _ => None,
        };
        let address = format!(
            "{}:{}",
            url.host_str().unwrap_or_default(),
            url.port_or_known_default().unwrap_or_default()
        );
        Ok(Self {
            http: HttpServer::new(&address, tls, CONNECTING)?,
            bucket,
            credentials: settings.credentials,
            prefix: match prefix {
                "" => String::new(),
                prefix => format!("{prefix}/"),
            },
        })
    }

    /// Returns the address of a file, for people.
    pub fn show(&self, name: &str) -> String {
        format!("{SCHEME}{}/{}{name}", self.bucket.name(), self.prefix)
    }

    /// Lists the files in a folder; "" is the whole part of the bucket, without its folders.
    pub fn list(&self, folder: &str) -> Result<Vec<Item>, Failure> {
        let prefix = match folder {
            "" => self.prefix.clone(),
            folder => format!("{}{folder}/", self.prefix),
        };
        let mut items = Vec::new();
        let mut token = None;
        loop {
            let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
            action.with_prefix(&*prefix);
            action.with_delimiter("/");
            if let Some(token) = token {
                action.with_continuation_token(token);
            }
            let mut text = Vec::new();
            let url = action.sign(VALIDITY);
            let answer = self.ask(Method::Get, &url, None, &mut Into::Text(&mut text))?;
            self.check(answer, folder)?;
            let unclear = |why: String| self.unclear(&format!("its listing is not valid: {why}"));
            let text = String::from_utf8(text).map_err(|error| unclear(error.to_string()))?;
            let listing = ListObjectsV2::parse_response(&text);
            let listing = listing.map_err(|error| unclear(error.to_string()))?;
            for object in listing.contents {
                let written = object.last_modified.unwrap_or_default();
                // A console may make an object that stands for the folder.
                if let Some(name) = object
                    .key
                    .strip_prefix(&prefix)
                    .filter(|name| !name.is_empty())
                {
                    items.push(Item {
                        name: name.to_owned(),
                        bytes: object.size.unwrap_or(0),
                        written,
                    });
                }
            }
            token = listing.next_continuation_token;
            if token.is_none() {
                return Ok(items);
            }
        }
    }

    /// Stores a file. It appears as a whole or not at all, and only if it arrived unchanged.
    pub fn put(&self, name: &str, path: &Path) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::file(path, "read", &error);
        let len = fs::metadata(path).map_err(failed)?.len();
        if len > MOST {
            let text = format!(
                "{name} has {len} bytes, and stores take at most {MOST} at once; compress snapshots \
                 (snapshot.compression.method=gz in zoo.cfg), or back up to a folder"
            );
            return Err(Failure::usage(text));
        }
        let mut sum = Sum(Md5::new());
        io::copy(&mut File::open(path).map_err(failed)?, &mut sum).map_err(failed)?;
        let sum = BASE64.encode(sum.0.finalize());
        let key = self.key(name);
        let action = self.bucket.put_object(Some(&self.credentials), &key);
        let url = action.sign(VALIDITY);
        let answer = self.ask(
            Method::Put,
            &url,
            Some((path, len, &sum)),
            &mut Into::Nothing,
        )?;
        self.check(answer, name)
    }

    /// Copies a file to `path`.
    pub fn get(&self, name: &str, path: &Path) -> Result<(), Failure> {
        let key = self.key(name);
        let action = self.bucket.get_object(Some(&self.credentials), &key);
        let url = action.sign(VALIDITY);
        let answer = self.ask(Method::Get, &url, None, &mut Into::File(path))?;
        let told = answer.head.get("content-length");
        let told: Option<u64> = told.and_then(|len| len.parse().ok());
        self.check(answer, name)?;
        let len = fs::metadata(path).map(|metadata| metadata.len());
        match told == len.ok() {
            true => Ok(()),
            false => Err(self.unclear(&format!("{name} did not arrive as a whole"))),
        }
    }

    /// Deletes a file.
    pub fn delete(&self, name: &str) -> Result<(), Failure> {
        let key = self.key(name);
        let action = self.bucket.delete_object(Some(&self.credentials), &key);
        let url = action.sign(VALIDITY);
        let answer = self.ask(Method::Delete, &url, None, &mut Into::Nothing)?;
        match answer.head.status {
            // Another process was faster.
            404 => Ok(()),
            _ => self.check(answer, name),
        }
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Sends a request, and repeats it if the store has trouble. All requests here can be repeated.
    /// `file`: the content with its length and checksum.
    fn ask(
        &self,
        method: Method,
        url: &Url,
        file: Option<(&Path, u64, &str)>,
        into: &mut Into<'_>,
    ) -> Result<Answer, Failure> {
        let mut pauses = PAUSES.iter();
        loop {
            let asked = self.ask_once(method, url, file, into);
            let is_worth_it = match &asked {
                Ok(answer) => answer.head.status >= 500,
                Err(failure) => failure.exit == Exit::NoServer,
            };
            match pauses.next().filter(|_| is_worth_it) {
                Some(pause) => std::thread::sleep(*pause),
                None => return asked,
            }
        }
    }

    fn ask_once(
        &self,
        method: Method,
        url: &Url,
        file: Option<(&Path, u64, &str)>,
        into: &mut Into<'_>,
    ) -> Result<Answer, Failure> {
        let unwritable = |path: &Path, error: &io::Error| {
            let mut failure = Failure::file(path, "write", error);
            failure.message += "; TMPDIR can name another directory";
            failure
        };
        let mut open;
        let mut headers = Vec::new();
        let (body, len): (&mut dyn Read, u64) = match file {
            Some((path, len, sum)) => {
                headers.push(("Content-MD5", sum));
                open = File::open(path).map_err(|error| Failure::file(path, "read", &error))?;
                (&mut open, len)
            }
            None => (&mut io::empty(), 0),
        };
        let target = match into {
            Into::File(path) => Some(*path),
            _ => None,
        };
        let content: Box<dyn Write + '_> = match into {
            Into::Nothing => Box::new(io::sink()),
            Into::Text(text) => {
                text.clear();
                Box::new(Limited(text))
            }
            Into::File(path) => {
                let file = File::create(*path);
                Box::new(file.map_err(|error| unwritable(path, &error))?)
            }
        };
        let mut output = Output::new(content);
        let request = Request {
            method: method.to_str(),
            target: &url[Position::BeforePath..Position::AfterQuery],
            host: &url[Position::BeforeHost..Position::AfterPort],
            headers: &headers,
            body,
            len,
            probe: None,
        };
        let answered = self.http.exchange(request, &mut output, PATIENCE);
        let Output { start, failure, .. } = output;
        if let Some(error) = failure {
            return Err(match target {
                Some(path) => unwritable(path, &error),
                None => self.unclear(&error.to_string()),
            });
        }
        let head = answered.map_err(|trouble| {
            let why = match trouble {
                Trouble::Unreached(why) => {
                    format!("cannot connect to the store at {}: {why}", self.host())
                }
                Trouble::Lost(why) => format!("the store at {} fails: {why}", self.host()),
                Trouble::Silent => format!("the store at {} has stopped answering", self.host()),
            };
            let text = format!("{why}. Check AWS_ENDPOINT_URL, and whether the store runs");
            Failure::new(Exit::NoServer, text)
        })?;
        Ok(Answer {
            head,
            refusal: String::from_utf8_lossy(&start).into_owned(),
        })
    }

    fn host(&self) -> &str {
        &self.bucket.base_url()[Position::BeforeScheme..Position::AfterPort]
    }

    fn unclear(&self, why: &str) -> Failure {
        Failure::new(
            Exit::Refused,
            format!("the store at {}: {why}", self.host()),
        )
    }

    /// Explains a refusal.
    fn check(&self, answer: Answer, name: &str) -> Result<(), Failure> {
        let Answer { head, refusal } = answer;
        if (200..300).contains(&head.status) {
            return Ok(());
        }
        let (bucket, host) = (self.bucket.name(), self.host());
        let code = element(&refusal, "Code").unwrap_or_default();
        let region = element(&refusal, "Region").or(head.get("x-amz-bucket-region"));
        Err(match (head.status, code) {
            (_, "NoSuchBucket") => Failure::usage(format!(
                "there is no bucket {bucket} at {host}; correct its name, or create it"
            )),
            (301 | 307, _) | (_, "AuthorizationHeaderMalformed") => {
                let region = region.unwrap_or("its region");
                Failure::usage(format!(
                    "the bucket {bucket} is in another region than {}; set AWS_REGION={region}",
                    self.bucket.region()
                ))
            }
            (401 | 403, _) => Failure::new(
                Exit::Denied,
                format!(
                    "the store at {host} refuses the credentials {} for the bucket {bucket} ({}); \
                     they must be valid, and allow listing, reading and writing there, and deleting for --keep",
                    self.credentials.key(),
                    if code.is_empty() { "status 403" } else { code },
                ),
            ),
            (404, _) => Failure::new(
                Exit::NoNode,
                format!("there is no {}; check the name", self.show(name)),
            ),
            (status, code) => {
                let text = element(&refusal, "Message").unwrap_or("no reason given");
                let exit = if status >= 500 {
                    Exit::NoServer
                } else {
                    Exit::Refused
                };
                let text =
                    format!("the store at {host} refuses {name}: {code} (status {status}): {text}");
                Failure::new(exit, text)
            }
        })
    }
}

/// Returns the content of the first element of that name in an error.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once("</")?.0)
}

/// The place for an answer's content.
enum Into<'a> {
    /// The content does not matter.
    Nothing,
    Text(&'a mut Vec<u8>),
    File(&'a Path),
}

/// A text that may not grow without end.
struct Limited<'a>(&'a mut Vec<u8>);

impl Write for Limited<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if (self.0.len() + bytes.len()) as u64 > MAX_TEXT {
            return Err(io::Error::other("its listing is too long"));
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Computes the checksum of what is written.
struct Sum(Md5);

impl Write for Sum {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
