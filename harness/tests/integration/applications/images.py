"""images.py FOLDER NAME...: builds small images from this machine's Debian packages, as `docker save` writes them."""

import glob
import hashlib
import io
import json
import re
import subprocess
import sys
import tarfile
from pathlib import Path

SHOP = Path(__file__).parents[4] / "docs/examples/shop"
UNUSED = re.compile(r"llvmjit|/bitcode|/man/|/tests?/|/config-3|/right/|/posix/")
USERS = "root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\nnobody:x:65534:65534::/tmp:/bin/sh\n"

POSTGRES = """#!/bin/sh
    if [ ! -s "$PGDATA/PG_VERSION" ]; then
        echo "$POSTGRES_PASSWORD" >/tmp/password
        initdb --pwfile /tmp/password --auth-host md5 --auth-local trust || exit
        echo "host all all all md5" >>"$PGDATA/pg_hba.conf"
    fi
    exec "$@" -c listen_addresses='*' -c jit=off
"""


def output(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def files_of(patterns):
    """Returns the files that match, with the libraries that they load."""
    paths = {path for pattern in patterns for path in glob.glob(pattern, recursive=True)}
    paths = {path for path in paths if Path(path).is_file() and not UNUSED.search(path)}
    programs = [path for path in paths if "bin/" in path or path.endswith(".so")]
    return sorted(paths | set(re.findall(r"(/\S+) \(0x", output("ldd", *programs))))


def write(folder, patterns, texts=(), **config):
    folder.mkdir(parents=True)
    with tarfile.open(folder / "layer.tar", "w", dereference=True, format=tarfile.GNU_FORMAT) as layer:
        for path in files_of(["/bin/sh", "/bin/cat", "/bin/rm", "/bin/sleep", *patterns]):
            layer.add(path)
        for path in ["tmp", "var/run/postgresql"]:
            entry = tarfile.TarInfo(path)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o1777
            layer.addfile(entry)
        for path, text in [("etc/passwd", USERS), ("etc/hostname", "builder\n"), *texts]:
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(text.encode()), 0o755
            layer.addfile(entry, io.BytesIO(text.encode()))

    digest = "sha256:" + hashlib.sha256((folder / "layer.tar").read_bytes()).hexdigest()
    (folder / "config.json").write_text(json.dumps({"config": config, "rootfs": {"diff_ids": [digest]}}))
    (folder / "manifest.json").write_text(json.dumps([{"Config": "config.json", "Layers": ["layer.tar"]}]))


def redis(folder):
    programs = ["/usr/bin/redis-server", "/usr/bin/redis-cli"]
    command = ["redis-server", "--protected-mode", "no"]
    write(folder, programs, Cmd=command, WorkingDir="/data", Volumes={"/data": {}}, ExposedPorts={"6379/tcp": {}})


def postgres(folder):
    home = max(glob.glob("/usr/lib/postgresql/*"))
    programs = [f"{home}/bin/{name}" for name in ("postgres", "initdb", "pg_isready")]
    modules = [f"{home}/lib/{name}.so" for name in ("plpgsql", "dict_snowball")]
    write(
        folder,
        [*programs, *modules, "/usr/bin/locale", "/usr/share/postgresql/**", "/usr/share/zoneinfo/UTC"],
        [("usr/bin/docker-entrypoint.sh", POSTGRES)],
        Entrypoint=["docker-entrypoint.sh"],
        Cmd=["postgres"],
        Env=[f"PATH={home}/bin:/usr/bin:/bin", "PGDATA=/var/lib/postgresql/data"],
        User="postgres",
        ExposedPorts={"5432/tcp": {}},
    )


def shop(folder):
    # The packages are those that the application's libraries import.
    script = "import flask, psycopg2, redis, waitress, sys; print(*sys.modules)"
    names = {name.split(".")[0] for name in output("/usr/bin/python3", "-Ic", script).split()}
    packages = [f"/usr/lib/python3/dist-packages/{name}{end}" for name in names for end in ("/**", ".*")]
    write(
        folder,
        ["/usr/bin/python3", "/usr/lib/python3.*/**", "/lib/*/libgcc_s.so.1", *packages],
        [("app/app.py", (SHOP / "app.py").read_text())],
        Cmd=["python3", "app.py"],
        WorkingDir="/app",
        User="nobody",
    )


if __name__ == "__main__":
    for name in sys.argv[2:]:
        {"redis": redis, "postgres": postgres, "shop": shop}[name](Path(sys.argv[1], name))
