//! Validating, splitting and joining paths.

use super::error::ErrorCode;

/// The node that lists the members.
pub(crate) const CONFIG: &str = "/zookeeper/config";
/// The nodes of a new cluster, which no client can delete.
pub(crate) const RESERVED: [&str; 4] = ["/", "/zookeeper", CONFIG, "/zookeeper/quota"];

/// Splits a path into the parent's path and the node's own name. Returns `None` for the root.
pub(crate) fn split(path: &str) -> Option<(&str, &str)> {
    let (parent, name) = path.rsplit_once('/')?;
    if name.is_empty() {
        return None;
    }
    Some((if parent.is_empty() { "/" } else { parent }, name))
}

/// Returns the path of a child.
pub(crate) fn join(parent: &str, name: &str) -> String {
    if parent == "/" { format!("/{name}") } else { format!("{parent}/{name}") }
}

/// Rejects the paths that ZooKeeper rejects: relative ones, and those with empty, `.` or `..` components, a slash at
/// the end, or unprintable characters.
pub(crate) fn validate(path: &str) -> Result<(), ErrorCode> {
    if path == "/" {
        return Ok(());
    }

    let rest = path.strip_prefix('/').ok_or(ErrorCode::BadArguments)?;
    if rest.split('/').any(|part| matches!(part, "" | "." | "..")) || rest.chars().any(is_forbidden) {
        return Err(ErrorCode::BadArguments);
    }
    Ok(())
}

/// Returns true for control characters, surrogates, the private use area and specials.
fn is_forbidden(c: char) -> bool {
    matches!(c, '\u{0}'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{e000}'..='\u{f8ff}' | '\u{fff0}'..='\u{ffff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_paths_are_accepted() {
        for good in ["/", "/a", "/a/b", "/a.b", "/...", "/ä ö", "/a/.b"] {
            assert_eq!(validate(good), Ok(()), "{good:?}");
        }

        for bad in
            ["", "a", "a/b", "/a/", "//", "/a//b", "/.", "/..", "/a/./b", "/a/../b", "/a\0", "/\u{1f}", "/\u{f000}"]
        {
            assert_eq!(validate(bad), Err(ErrorCode::BadArguments), "{bad:?}");
        }
    }

    #[test]
    fn a_path_splits_and_joins() {
        for (path, parts) in [("/", None), ("/a", Some(("/", "a"))), ("/a/b", Some(("/a", "b"))), ("a", None)] {
            assert_eq!(split(path), parts, "{path:?}");
            if let Some((parent, name)) = parts {
                assert_eq!(join(parent, name), path);
            }
        }
    }
}
