//! The znodes that a server has from its start. All clients share them, so only what never changes is compared.

use crate::recipes::znodes::{Answer, Code, RESERVED, Request, Stat};

const CONFIG: &str = "/zookeeper/config";

/// Returns the answer to a request on one of them, given the one that a server has shown. No such request has an effect.
pub(super) fn answer(request: &Request, shown: &Answer) -> Option<Answer> {
    let path = request.path().filter(|path| RESERVED.contains(path))?;

    Some(match (request, shown) {
        // Other servers of this protocol have only the root.
        (_, Answer::Error(Code::NoNode)) if path != "/" => shown.clone(),

        (Request::Create(_), _) => Answer::Error(Code::NodeExists),
        (Request::SetData { .. }, _) if path == CONFIG => Answer::Error(Code::NoAuth),
        (Request::SetData { .. }, _) => Answer::Error(Code::BadVersion),

        (Request::GetData { .. }, Answer::Data { data, stat }) => {
            let may_have_data = path == CONFIG || stat.version > 0;
            let data = data.clone().filter(|data| may_have_data || data.is_empty());
            let data_length = data.as_ref().map_or(0, |data| i32::try_from(data.len()).unwrap_or(i32::MAX));
            Answer::Data { data, stat: Stat { czxid: 0, ephemeral_owner: 0, data_length, ..*stat } }
        }
        (Request::GetData { .. }, _) => Answer::Data { data: None, stat: Stat::default() },
        _ => shown.clone(),
    })
}
