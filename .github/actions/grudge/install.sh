#!/usr/bin/env bash
# Puts `grudge` on the PATH of the job's next steps: from $ARCHIVE if its checksum is $SHA256, or else from source.
set -euo pipefail
prefix=$RUNNER_TEMP/grudge
mkdir -p "$prefix"

if [[ -z $ARCHIVE ]]; then
  cargo install --locked --path "$(dirname "$0")/../../../harness" --root "$prefix"
else
  : "${SHA256:?an archive needs its checksum: set the input sha256 to that in the .sha256 file beside it}"
  # pip reads the version and the platform from the name of a wheel.
  file=$RUNNER_TEMP/$(basename "${ARCHIVE%%\?*}")
  [[ $file == *.whl || $file == *.deb ]] || file=$prefix.tar.gz
  curl --fail --silent --show-error --location --output "$file" "$ARCHIVE"
  echo "$SHA256  $file" | sha256sum --check

  case $file in
    *.whl) python3 -m pip install --quiet --no-index --target "$prefix" "$file" ;;
    *.deb) dpkg-deb --fsys-tarfile "$file" | tar --extract --directory "$prefix" --strip-components=2 ;;
    *) tar --extract --file "$file" --directory "$prefix" --strip-components=1 ;;
  esac
fi

echo "$prefix/bin" >>"$GITHUB_PATH"
