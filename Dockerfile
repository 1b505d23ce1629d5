# The kvorum server and command line. `make image` builds it with Docker (BuildKit), Podman or
# Buildah. To use a private package index or CA, pass pip's settings as build secrets, which are
# not stored in the image:
#   deploy/image/build.sh --secret id=pip.conf,src=/etc/pip.conf --secret id=ca.crt,src=…
#
# For reproducible builds, pin the base image: --build-arg BASE=python:3.15-slim-trixie@sha256:…
ARG BASE=python:3.15-slim-trixie

# The base of both the builder and the final image, so that the virtual environment works in both.
FROM ${BASE} AS python
ARG DEBIAN_FRONTEND=noninteractive
# Remove pip, and compile the standard library to bytecode that does not depend on modification times,
# which reproducible builds reset. Remove caches, logs and list backups, which contain timestamps.
# hadolint ignore=DL3008 # unpinned to get security updates
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates tini \
    && python3 -m pip uninstall --quiet --yes --root-user-action=ignore pip \
    && rm -f /usr/local/bin/pip* \
    && PYTHONHASHSEED=0 python3 -m compileall -q -f --invalidation-mode unchecked-hash \
        "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')" \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/* /var/log/* /var/cache/ldconfig/* /var/cache/debconf/*-old \
        /var/lib/dpkg/*-old

FROM python AS builder
ARG DEBIAN_FRONTEND=noninteractive
WORKDIR /build
# hadolint ignore=DL3008 # as above; only /opt/kvorum is copied from this stage
RUN apt-get update \
    && apt-get install --yes --no-install-recommends binutils \
    && rm -rf /var/lib/apt/lists/* \
    && python3 -m venv /build/venv \
    && python3 -m venv --without-pip /opt/kvorum
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_NO_INPUT=1 PIP_NO_COMPILE=1

# Install only wheels, so that a missing one fails the build instead of invoking a compiler. The
# lock file is complete, so skip dependency resolution, in which an old pip would look for newer
# releases.
COPY requirements-runtime.lock requirements.lock ./
RUN --mount=type=secret,id=pip.conf,target=/etc/pip.conf \
    --mount=type=secret,id=ca.crt,target=/run/secrets/ca.crt \
    sed -n '/^setuptools==/,/[^\\]$/p' requirements.lock >build.lock \
    && venv/bin/pip install --quiet --no-deps --only-binary :all: --require-hashes -r build.lock \
    && venv/bin/pip --python /opt/kvorum/bin/python install --quiet --no-deps --only-binary :all: \
        --require-hashes -r requirements-runtime.lock

# Compiling makes nodes faster, and takes five minutes and 2 GB of memory. COMPILED=0 skips it.
ARG COMPILED=1
# hadolint ignore=DL3008 # as above
RUN --mount=type=secret,id=pip.conf,target=/etc/pip.conf \
    --mount=type=secret,id=ca.crt,target=/run/secrets/ca.crt \
    [ "$COMPILED" != 1 ] || { \
      apt-get update \
      && apt-get install --yes --no-install-recommends gcc libc6-dev \
      && for name in ast-serialize librt mypy mypy-extensions pathspec typing-extensions; do \
        sed -n "/^$name==/,/[^\\\\]\$/p" requirements.lock; \
      done >compiler.lock \
      && venv/bin/pip install --quiet --no-deps --only-binary :all: --require-hashes -r compiler.lock; \
    }

COPY pyproject.toml setup.py README.md SECURITY.md LICENSE ./
# The manual, which the console shows.
COPY tools/console_manual.py tools/
COPY deploy/README.md deploy/
COPY deploy/helm/kvorum/README.md deploy/helm/kvorum/
COPY deploy/kind/README.md deploy/kind/
COPY deploy/systemd/README.md deploy/systemd/
COPY docs docs
COPY service service
ARG SOURCE_DATE_EPOCH=0
ARG REVISION=unknown
# Install by name from a directory, so that the metadata records no path of this stage.
RUN KVORUM_COMPILE=$COMPILED KVORUM_COMPILE_FOR=/opt/kvorum/bin/python KVORUM_COMMIT=$REVISION \
    venv/bin/pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir dist . \
    && venv/bin/pip --python /opt/kvorum/bin/python install --quiet --no-index --no-deps \
        --pre --find-links dist kvorum
# Keep only what a node needs at run time: remove other commands, type stubs, extension sources,
# source maps, debug symbols and tests. The bytecode is unchecked, so file timestamps do not matter.
WORKDIR /opt/kvorum
RUN find bin -mindepth 1 ! -name 'python*' ! -name kvorum -delete \
    && find lib -type f -regextype posix-extended -regex '.*\.(pyi|pyx|pxd|pxi|c|h|cc|hpp|map)' \
        -delete \
    && find lib -type d -regextype posix-extended \
        -regex '.*/site-packages/([^/]+/)?(tests?|SelfTest)' -prune -exec rm -r {} + \
    && find lib -name '*.so*' -exec strip --strip-debug {} + \
    && rm -rf include .gitignore \
    && PYTHONHASHSEED=0 bin/python -m compileall -q --invalidation-mode unchecked-hash lib \
    && find . -exec touch --no-dereference --date="@${SOURCE_DATE_EPOCH}" {} +

FROM python
# The labels' arguments must precede a RUN. Otherwise, buildah 1.28 ignores their values, and reuses
# a cached image with the labels of an earlier commit.
ARG VERSION=unknown
ARG REVISION=unknown
ARG SOURCE=
RUN echo 'kvorum:x:10001:' >>/etc/group \
    && echo 'kvorum:x:10001:10001:kvorum:/tmp:/usr/sbin/nologin' >>/etc/passwd \
    && install --directory --owner=10001 --group=10001 --mode=0750 /var/lib/kvorum
COPY --chmod=0755 deploy/image/healthcheck /usr/local/bin/kvorum-healthcheck
COPY --from=builder /opt/kvorum /opt/kvorum

ENV PATH=/opt/kvorum/bin:/usr/local/bin:/usr/bin:/bin \
    HOME=/tmp \
    SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt \
    PYTHONDONTWRITEBYTECODE=1 \
    DATA_DIR=/var/lib/kvorum \
    REST_ADDRESS=0.0.0.0:8081 \
    LISTEN_ADDRESS=0.0.0.0:8001
EXPOSE 8081 8001 2379
VOLUME ["/var/lib/kvorum"]
WORKDIR /
USER 10001:10001
STOPSIGNAL SIGTERM
# Check liveness only: a runtime may restart unhealthy containers, and a node without a quorum must
# not be restarted. Kubernetes ignores this and uses its own probes.
HEALTHCHECK --interval=10s --timeout=3s --start-period=120s --retries=3 \
    CMD ["kvorum-healthcheck"]
ENTRYPOINT ["/usr/bin/tini", "--", "kvorum"]
CMD ["serve"]

LABEL org.opencontainers.image.title="kvorum" \
      org.opencontainers.image.description="A Raft-replicated key-value store that keeps what it acknowledged." \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.source="${SOURCE}"
