//! The files of runs, suites and searches: one by one, or as an archive. All but reports are plain text, whatever their names say.

use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::path::Path;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{self, State};
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{Html, IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use grudge_campaign::explore::StoredSearch;
use maud::html;
use tokio_util::io::ReaderStream;

use super::page::{Refusal, link, page};
use super::site::Site;

/// The bytes of a file that are read at a time. Each read goes to another thread and back, so small ones are slow.
const CHUNK_SIZE: usize = 1 << 16;

/// Serves `/files/PATH`: the content of a file, or the names in a folder.
pub(super) async fn show(
    State(site): State<Arc<Site>>,
    extract::Path(path): extract::Path<String>,
) -> Result<Response, Refusal> {
    if let Some(folder) = site.search_with_page(&path) {
        let page = tokio::task::spawn_blocking(move || StoredSearch::read(&folder).map(|search| search.page()));
        return Ok(Html(page.await.map_err(io::Error::other)?.map_err(Refusal::missing)?).into_response());
    }

    let found = site.resolve(&path)?;
    if found.is_file() {
        // A node can write any file. Served as HTML, that would be a page of this site.
        let content_type =
            if site.is_report(&found) { "text/html; charset=utf-8" } else { "text/plain; charset=utf-8" };
        return Ok(([(CONTENT_TYPE, content_type)], body(File::open(found)?)).into_response());
    }

    let entries = fs::read_dir(found).map_err(|_| Refusal::missing("This is no file or folder that can be read."))?;
    let mut names: Vec<_> = entries.flatten().map(|entry| entry.file_name()).collect();
    names.sort();

    let list = html! {
        section {
            ul {
                @for name in names {
                    li { a href=(link("files", &Path::new(&path).join(&name))) { (name.display()) } }
                }
            }
        }
        p { a href=(link("archive", Path::new(&path))) { "Download as an archive" } ", without the data of nodes." }
    };
    Ok(page(&path, list).into_response())
}

/// Serves `/archive/PATH`: a folder as `.tar.gz`.
pub(super) async fn archive(
    State(site): State<Arc<Site>>,
    extract::Path(path): extract::Path<String>,
) -> Result<Response, Refusal> {
    let folder = site.resolve(&path)?;

    // The name goes into a header, so it keeps only harmless characters.
    let name = path.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let headers = [
        (CONTENT_TYPE, "application/gzip".to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename={name}.tar.gz")),
    ];

    // The archive is written to a temporary file, since a run may be larger than the memory.
    let packed = tokio::task::spawn_blocking(move || {
        let mut archive = tar::Builder::new(GzEncoder::new(tempfile::tempfile()?, Compression::fast()));
        pack(&mut archive, &folder, Path::new(&name))?;
        let mut file = archive.into_inner()?.finish()?;
        file.rewind().map(|()| file)
    });
    let file = packed.await.map_err(io::Error::other)??;

    Ok((headers, body(file)).into_response())
}

/// Adds a file or folder under that name. Links, which could lead out of the store, and the data of nodes are left out.
fn pack(archive: &mut tar::Builder<impl Write>, path: &Path, name: &Path) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    let is_data = path.ends_with("data") && path.ancestors().nth(2).is_some_and(|nodes| nodes.ends_with("nodes"));

    if metadata.is_file() {
        let mut header = tar::Header::new_gnu();
        header.set_metadata(&metadata);

        // The files of a running test grow meanwhile.
        archive.append_data(&mut header, name, io::Read::take(File::open(path)?, metadata.len()))?;
    } else if metadata.is_dir() && !is_data {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            pack(archive, &entry.path(), &name.join(entry.file_name()))?;
        }
    }

    Ok(())
}

/// Streams a file as the body of a response.
fn body(file: File) -> Body {
    Body::from_stream(ReaderStream::with_capacity(tokio::fs::File::from_std(file), CHUNK_SIZE))
}
