use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use tar::{Builder, EntryType, Header};

use super::*;

/// An entry of a layer: its type, its path, and its content or the target of its link.
type Item<'a> = (EntryType, &'a str, &'a str);

fn file<'a>(path: &'a str, content: &'a str) -> Item<'a> {
    (EntryType::Regular, path, content)
}

/// Builds an archive. The names are written as they are, which the library would refuse for some.
fn archive(items: &[Item<'_>]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (kind, path, text) in items {
        let mut header = Header::new_gnu();
        let content = if kind.is_file() { text.as_bytes() } else { b"" };
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.as_old_mut().linkname[..text.len()].copy_from_slice(text.as_bytes());
        header.set_entry_type(*kind);
        header.set_size(content.len() as u64);
        header.set_mode(0o755);
        header.set_uid(0);
        header.set_gid(0);
        header.set_cksum();
        builder.append(&header, content).expect("it is in memory");
    }
    builder.into_inner().expect("it is in memory")
}

/// Applies layers to the folder `root` below a new one.
fn applied(folder: &Path, layers: &[&[Item<'_>]]) -> Result<PathBuf> {
    let root = folder.join("root");
    fs::create_dir_all(&root)?;

    for items in layers {
        fs::write(folder.join("layer"), archive(items))?;
        layer::apply(&folder.join("layer"), &root)?;
    }
    Ok(root)
}

#[test]
fn whiteouts_remove_only_what_lower_layers_have() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let lower = [file("a/old", ""), file("a/deep/old", ""), file("gone", ""), file("kept", "")];
    let upper = [file("a/deep/new", ""), file("a/.wh..wh..opq", ""), file(".wh.gone", "")];
    let root = applied(folder.path(), &[&lower, &upper])?;

    let found = ["a/old", "a/deep/old", "gone", "kept", "a/deep/new"].map(|path| root.join(path).exists());
    assert_eq!(found, [false, false, false, true, true]);
    Ok(())
}

#[test]
fn no_entry_reaches_outside_the_root() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let outside = folder.path().join("outside");
    fs::create_dir(&outside)?;
    fs::write(outside.join("file"), "mine")?;

    let target = outside.to_string_lossy();
    let target_file = format!("{target}/file");
    let link = (EntryType::Symlink, "link", &*target);
    let layers: [&[Item<'_>]; 8] = [
        &[file("../outside/file", "x")],
        &[file(&target_file, "x")],
        &[link, file("link/file", "x")],
        &[link, file("link/.wh.file", "")],
        &[link, file("link/.wh..wh..opq", "")],
        &[(EntryType::Symlink, "name", &target_file), file("name", "x")],
        &[(EntryType::Link, "name", "../outside/file")],
        &[file(".wh...", "")],
    ];

    for items in layers {
        // A refusal is as good as a harmless result.
        drop(applied(folder.path(), &[items]));

        assert_eq!(fs::read_to_string(outside.join("file"))?, "mine", "{items:?}");
        assert_eq!(fs::metadata(outside.join("file"))?.nlink(), 1, "{items:?}");
        fs::remove_dir_all(folder.path().join("root"))?;
    }
    Ok(())
}

#[test]
fn a_compressed_layer_has_the_digest_of_its_content() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let plain = archive(&[file("a", "1")]);
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&plain)?;

    let mut digests = BTreeSet::new();
    for bytes in [zstd::encode_all(&plain[..], 1)?, gzip.finish()?, plain] {
        fs::write(folder.path().join("layer"), bytes)?;
        digests.insert(layer::apply(&folder.path().join("layer"), folder.path())?);
    }
    assert_eq!(digests.len(), 1);
    Ok(())
}

/// Writes a layout in which `1.0` has two platforms, and `2.0` a layer whose digest is wrong.
fn layout(folder: &Path) -> Result<()> {
    let blob = |name: &str| json!({ "digest": format!("sha256:{name}") });
    let tagged = |name: &str, tag: &str| json!({ "digest": format!("sha256:{name}"), "annotations": { "org.opencontainers.image.ref.name": tag } });
    let foreign = json!({ "digest": "sha256:missing", "platform": { "os": "linux", "architecture": "s390x" } });

    fs::create_dir_all(folder.join("blobs/sha256"))?;
    fs::write(folder.join("blobs/sha256/layer"), archive(&[]))?;
    for (path, content) in [
        ("index.json", json!({ "manifests": [tagged("platforms", "1.0"), tagged("two", "localhost/db:2.0")] })),
        ("blobs/sha256/platforms", json!({ "manifests": [foreign, blob("one")] })),
        ("blobs/sha256/one", json!({ "config": blob("first"), "layers": [] })),
        ("blobs/sha256/two", json!({ "config": blob("second"), "layers": [blob("layer")] })),
        ("blobs/sha256/first", json!({ "config": { "User": "db", "Cmd": null }, "rootfs": {} })),
        ("blobs/sha256/second", json!({ "rootfs": { "diff_ids": ["sha256:0"] } })),
    ] {
        fs::write(folder.join(path), content.to_string())?;
    }
    Ok(())
}

#[test]
fn an_image_is_chosen_by_its_tag_and_platform() -> Result<()> {
    let folder = tempfile::tempdir()?;
    layout(folder.path())?;
    assert_eq!(Manifest::choose(folder.path(), Some("1.0"))?.config.user.as_deref(), Some("db"));

    for (tag, words) in [(None, "several images"), (Some("0"), "no tag `0`; its names are 1.0, localhost/db:2.0")] {
        let error = Manifest::choose(folder.path(), tag).err().expect("it is refused").to_string();
        assert!(error.contains(words), "{error}");
    }
    Ok(())
}

#[test]
fn an_attestation_and_a_demanding_variant_are_passed_over() -> Result<()> {
    let folder = tempfile::tempdir()?;
    layout(folder.path())?;

    let attestation = json!({ "digest": "sha256:missing", "artifactType": "application/vnd.in-toto+json" });
    let demanding = json!({ "digest": "sha256:missing", "platform": { "variant": "v4" } });
    for (path, first, second) in
        [("index.json", attestation, "platforms"), ("blobs/sha256/platforms", demanding, "one")]
    {
        let index = json!({ "manifests": [first, { "digest": format!("sha256:{second}") }] });
        fs::write(folder.path().join(path), index.to_string())?;
    }

    assert_eq!(Manifest::choose(folder.path(), None)?.config.user.as_deref(), Some("db"));
    Ok(())
}

#[test]
fn a_damaged_layer_is_refused() -> Result<()> {
    let folder = tempfile::tempdir()?;
    layout(folder.path())?;

    let error = apply_layers(&Manifest::choose(folder.path(), Some("2.0"))?, folder.path()).expect_err("it differs");
    assert!(error.to_string().starts_with("its layer 1 is damaged"), "{error}");
    Ok(())
}

fn named(text: &str, here: &Path) -> ImageName {
    let mut name = ImageName::try_from(text.to_owned()).expect("it is a name");
    name.resolve_path(here);
    name
}

#[test]
fn a_release_replaces_the_placeholder_or_the_tag() {
    for (text, of_release) in [
        ("db.tar", "/my/db.tar:2"),
        ("./layout:1", "/my/layout:2"),
        ("{here}/db-{release}.tar.gz", "/my/db-2.tar.gz"),
        ("docker://localhost:5000/db", "localhost:5000/db:2"),
        ("db@sha256:abc", "db:2"),
        ("db:v{release}-slim", "db:v2-slim"),
    ] {
        assert_eq!(named(text, Path::new("/my")).of_release("2").to_string(), of_release);
    }
}

#[test]
fn the_releases_are_the_tags_or_the_files() -> Result<()> {
    let folder = tempfile::tempdir()?;
    layout(&folder.path().join("layout"))?;
    fs::write(folder.path().join("db-3.tar"), "")?;

    assert_eq!(named("layout", folder.path()).releases(), ["1.0", "2.0"]);
    assert_eq!(named("db-{release}.tar", folder.path()).releases(), ["3"]);
    Ok(())
}
