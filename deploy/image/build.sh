#!/usr/bin/env bash
# Build the image with docker, podman or buildah, whichever is found first (override with ENGINE),
# and tag it as IMAGE (default: kvorum:<version>). Arguments are passed to the build command.
set -euo pipefail
cd "$(dirname "$0")/../.."

version=$(sed -n 's/^VERSION: Final = "\(.*\)"$/\1/p' service/kvorum/version.py)
image=${IMAGE:-kvorum:$version}
revision=unknown
epoch=${SOURCE_DATE_EPOCH:-}
if git rev-parse --git-dir >/dev/null 2>&1; then
  revision=$(git rev-parse HEAD)
  [ -z "$(git status --porcelain -- service docs pyproject.toml setup.py requirements-runtime.lock Dockerfile)" ] ||
    revision+=-dirty
  epoch=${epoch:-$(git log -1 --format=%ct)}
fi
epoch=${epoch:-0}
# Podman 5.6 and Buildah 1.41 reject --timestamp together with SOURCE_DATE_EPOCH, whether that is a
# variable or a build argument. Older versions have only --timestamp, so each engine gets just one.
unset SOURCE_DATE_EPOCH

engine=${ENGINE:-}
for candidate in docker podman buildah; do
  [ -n "$engine" ] || ! command -v "$candidate" >/dev/null || engine=$candidate
done

options=(
  --file Dockerfile
  --tag "$image"
  --build-arg "VERSION=$version"
  --build-arg "REVISION=$revision"
  --build-arg "SOURCE=${SOURCE:-}"
)
case ${engine##*/} in
  docker)
    # The Dockerfile needs BuildKit. Its default attestation records the time of the build, so with
    # the containerd image store, even a cached build would get a new ID. Unlike --provenance=false,
    # the variable is harmless in versions without attestations.
    export DOCKER_BUILDKIT=1 BUILDX_NO_DEFAULT_ATTESTATIONS=1
    command=(docker build --build-arg "SOURCE_DATE_EPOCH=$epoch")
    ;;
  # Use Docker's format, because OCI has no health check. Give all files the same timestamp.
  podman) command=(podman build --format docker --timestamp "$epoch") ;;
  buildah) command=(buildah build --layers --format docker --timestamp "$epoch") ;;
  '')
    echo "image: no container engine found on the PATH; install docker, podman or buildah" >&2
    exit 1
    ;;
  *)
    echo "image: ENGINE=$engine is not supported; use docker, podman or buildah" >&2
    exit 1
    ;;
esac

echo "image: building $image with ${command[*]}" >&2
"${command[@]}" "${options[@]}" "$@" .
