#!/usr/bin/env bash
# Puts `grudge` on the PATH of the job's next steps: from $ARCHIVE if its checksum is $SHA256, or else from source.
set -euo pipefail
prefix=$RUNNER_TEMP/grudge
mkdir -p "$prefix"

if [[ -z $ARCHIVE ]]; then
  cargo install --locked --path "$(dirname "$0")/../../../harness" --root "$prefix"
else
  : "${SHA256:?an archive needs its checksum: set the input sha256 to that in the .sha256 file beside it}"
  curl --fail --silent --show-error --location --output "$prefix.tar.gz" "$ARCHIVE"
  echo "$SHA256  $prefix.tar.gz" | sha256sum --check
  tar --extract --file "$prefix.tar.gz" --directory "$prefix" --strip-components=1
fi

echo "$prefix/bin" >>"$GITHUB_PATH"
