//! `/nacos/v1/cs`: configuration and its listeners.

use std::time::Duration;

use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io};
use serde_json::json;

use super::Nacos;
use super::params::{page, refuse, required, within_limit};
use super::state::{ConfigKey, ConfigLabels, NacosCommand};

/// A long poll ends so much before the client's timeout, as in Nacos, and lasts at most so long.
const POLL_MARGIN: Duration = Duration::from_millis(500);
const MAX_POLL: Duration = Duration::from_secs(600);
/// Maximum number of configurations of one listener. The stock clients begin another poll at that number.
const MAX_LISTENED: usize = 3000;
/// The separators of fields and of lines in a listener's list.
const FIELD: char = '\u{2}';
const LINE: char = '\u{1}';

fn key(request: &HttpRequest) -> Result<ConfigKey, HttpResponse> {
    Ok(ConfigKey {
        tenant: request.param("tenant").unwrap_or_default().to_owned(),
        group: required(request, "group")?.to_owned(),
        data_id: required(request, "dataId")?.to_owned(),
    })
}

/// Parses the configurations of a listener, each with the MD5 that it has.
fn listened(request: &HttpRequest) -> Result<Vec<(ConfigKey, &str)>, HttpResponse> {
    let lines = required(request, "Listening-Configs")?.split_terminator(LINE);
    if lines.clone().count() > MAX_LISTENED {
        return Err(HttpResponse::bad_request(format!("a listener may name {MAX_LISTENED} configurations")));
    }

    lines
        .map(|line| match line.split(FIELD).collect::<Vec<_>>()[..] {
            [id, group, md5, ref tenant @ ..] if tenant.len() <= 1 => {
                Ok((ConfigKey { tenant: tenant.concat(), group: group.to_owned(), data_id: id.to_owned() }, md5))
            }
            _ => Err(HttpResponse::bad_request("a line of `Listening-Configs` needs a Data ID, a group and an MD5")),
        })
        .collect()
}

fn publication(request: &HttpRequest) -> Result<NacosCommand, HttpResponse> {
    let label = |name| request.param(name).map(str::to_owned);
    let labels = ConfigLabels { format: label("type"), application: label("appName"), description: label("desc") };

    // The format comes back as a header.
    if labels.format.as_ref().is_some_and(|format| !format.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(HttpResponse::bad_request("`type` must be one word of ASCII"));
    }

    let expected_md5 = request.param("casMd5").or(request.header("casmd5")).filter(|md5| !md5.is_empty());
    Ok(NacosCommand::Publish {
        key: key(request)?,
        content: required(request, "content")?.to_owned(),
        labels,
        expected_md5: expected_md5.map(str::to_owned),
    })
}

impl Nacos {
    pub(super) fn config_request(
        &mut self,
        io: &mut Io<Self>,
        id: RequestId,
        route: (&str, &[&str]),
        request: &HttpRequest,
    ) -> Handled {
        // Each would publish or read another version for some clients only, or change the meaning of the content.
        refuse(request, &["tag", "beta", "betaIps", "config_tags", "encryptedDataKey"])?;

        match route {
            ("GET", ["configs"]) => self.raft.read(id, request)?,

            ("POST", ["configs"]) => self.raft.propose(id, &publication(request)?)?,
            ("DELETE", ["configs"]) => self.raft.propose(id, &NacosCommand::Config(key(request)?, None))?,

            ("POST", ["configs", "listener"]) => {
                let outdated = self.outdated(request)?;
                let timeout = request.header("long-pulling-timeout").and_then(|ms| ms.parse().ok()).unwrap_or(0);

                // A listener that is behind is answered at once, so it misses no change between two polls.
                if !outdated.body.is_empty() || request.header("long-pulling-timeout-no-hangup") == Some("true") {
                    return Ok(Some(outdated));
                }

                let wait = Duration::from_millis(timeout).saturating_sub(POLL_MARGIN).min(MAX_POLL);
                let keys = listened(request)?.into_iter().map(|(key, _)| key).collect();
                self.listeners.add(io, id, request, keys, wait)?;
            }

            _ => return Err(request.unknown()),
        }

        Ok(None)
    }

    /// Lists the configurations that differ from a listener's.
    pub(super) fn outdated(&self, request: &HttpRequest) -> Result<HttpResponse, HttpResponse> {
        let mut lines = String::new();
        for (key, md5) in listened(request)? {
            if self.raft.state.configs.get(&key).map_or("", |item| &item.md5) != md5 {
                let ConfigKey { tenant, group, data_id } = key;
                lines += format!("{data_id}{FIELD}{group}{FIELD}{tenant}").trim_end_matches(FIELD);
                lines.push(LINE);
            }
        }

        Ok(HttpResponse::ok(String::from_iter(form_urlencoded::byte_serialize(lines.as_bytes()))))
    }

    /// Reads one configuration, or with `search=accurate` a page of them.
    pub(super) fn read_config(&self, request: &HttpRequest) -> Result<HttpResponse, HttpResponse> {
        match request.param("search") {
            Some("accurate") => return self.search_configs(request),
            Some(_) => return Err(HttpResponse::bad_request("only `search=accurate` is supported")),
            None => {}
        }

        let key = key(request)?;
        let item = self.raft.state.configs.get(&key).ok_or_else(|| HttpResponse::text(404, "config data not exist"))?;
        let format = self.labels(&key).format.as_deref().unwrap_or("text");

        Ok(HttpResponse::ok(item.content.clone()).with("content-md5", &item.md5).with("config-type", format))
    }

    fn labels(&self, key: &ConfigKey) -> &ConfigLabels {
        static NONE: ConfigLabels = ConfigLabels { format: None, application: None, description: None };
        self.raft.state.labels.get(key).unwrap_or(&NONE)
    }

    fn search_configs(&self, request: &HttpRequest) -> Result<HttpResponse, HttpResponse> {
        let namespace = request.param("tenant").unwrap_or_default();
        let group = request.param("group");
        let data_id = request.param("dataId");
        let application = request.param("appName");

        let found = self.raft.state.configs.iter().filter(|(key, _)| {
            key.tenant == namespace
                && group.is_none_or(|group| group == key.group)
                && data_id.is_none_or(|data_id| data_id == key.data_id)
                && (application.is_none() || application == self.labels(key).application.as_deref())
        });

        let items = page(request, found.clone())?.map(|(key, item)| {
            let labels = self.labels(key);
            json!({
                "tenant": key.tenant, "group": key.group, "dataId": key.data_id, "content": item.content,
                "md5": item.md5, "type": labels.format, "appName": labels.application, "desc": labels.description,
            })
        });

        Ok(HttpResponse::json(json!({ "totalCount": found.count(), "pageItems": within_limit(items)? })))
    }
}
