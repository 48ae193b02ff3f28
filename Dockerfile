# The gateway with all features and the admin UI, for amd64 and arm64.
#
#   docker build --tag peat-gateway .
#   docker build --tag peat-gateway:distroless --target distroless .    # without a shell or a package manager
#   docker build --tag peat-gateway:fips --build-arg FEATURES=fips .    # with AWS-LC's FIPS module, for either target
#
# `--build-context binary=DIR` uses DIR/peat-gateway instead of the `binary` stage, and skips compilation.
# Releases use this to supply the profile-optimized binary from .ci/release. .ci/image-test tests this file.

FROM node:26-bookworm-slim AS ui
WORKDIR /src/ui
COPY ui/package.json ui/package-lock.json ./
RUN npm ci
COPY docs/reference/openapi.json ../docs/reference/
COPY ui ./
RUN npm run build && rm -r node_modules

FROM rust:1.100.1-slim-bookworm AS binary
ARG FEATURES=full
RUN apt-get update \
    && apt-get install --yes --no-install-recommends clang g++ libclang-dev libssl-dev make pkg-config \
    && case "$FEATURES" in *fips*) apt-get install --yes --no-install-recommends cmake golang-go perl ;; esac \
    && rm -r /var/lib/apt/lists/*
WORKDIR /src
COPY . .
COPY --from=ui /src/ui ui
ARG REVISION=unknown
# Cargo compares modification times, which don't show whether the cache was built from these sources, so only the
# dependencies are reused.
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    rm -rf target/release/build/peat-gateway* \
    && CC=clang PEAT_UI=required BUILD_REVISION="$REVISION" \
        cargo build --release --locked --features "$FEATURES" --bin peat-gateway \
        --config profile.release.package.peat-gateway.strip=false --config 'profile.release.lto="thin"' \
    && strip --strip-debug -o /peat-gateway target/release/peat-gateway \
    && /peat-gateway --version

# TLS clients need the public CA certificates. Unlike a release's binary, that of the stage above also needs libssl and libstdc++.
FROM debian:bookworm-slim AS base
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates libssl3 libstdc++6 \
    && rm -r /var/lib/apt/lists/*

FROM base AS distroless-root
COPY --from=binary /peat-gateway /tmp/
COPY packaging/distroless-root /tmp/
RUN sh /tmp/distroless-root /tmp/peat-gateway /distroless

# After its first three lines, this stage is the same as the last one. tests/it/packaging.rs checks that.
FROM scratch AS distroless
COPY --from=distroless-root /distroless /
ENV PATH=/usr/local/bin
ARG VERSION=0.2.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="peat-gateway" \
      org.opencontainers.image.description="Replicated control plane for Peat meshes" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
COPY --from=binary /peat-gateway /usr/local/bin/peat-gateway
# COPY creates a directory owned by the user, even if the base image has no shell. New volumes inherit that owner.
COPY --chown=10001:10001 LICENSE /var/lib/peat-gateway/
# Scanners and the SBOM read the binary's dependencies from the lock files.
COPY LICENSE Cargo.lock ui/package-lock.json /usr/share/doc/peat-gateway/
ENV PEAT_GATEWAY_BIND=0.0.0.0:8080 \
    PEAT_GATEWAY_DATA_DIR=/var/lib/peat-gateway/data \
    PEAT_MESH_BIND=0.0.0.0:11204
USER 10001:10001
WORKDIR /var/lib/peat-gateway
VOLUME /var/lib/peat-gateway
EXPOSE 8080 7400 11204/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["/usr/local/bin/peat-gateway", "ready"]
ENTRYPOINT ["/usr/local/bin/peat-gateway"]
CMD ["serve"]

FROM base
ARG VERSION=0.2.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="peat-gateway" \
      org.opencontainers.image.description="Replicated control plane for Peat meshes" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
COPY --from=binary /peat-gateway /usr/local/bin/peat-gateway
# COPY creates a directory owned by the user, even if the base image has no shell. New volumes inherit that owner.
COPY --chown=10001:10001 LICENSE /var/lib/peat-gateway/
# Scanners and the SBOM read the binary's dependencies from the lock files.
COPY LICENSE Cargo.lock ui/package-lock.json /usr/share/doc/peat-gateway/
ENV PEAT_GATEWAY_BIND=0.0.0.0:8080 \
    PEAT_GATEWAY_DATA_DIR=/var/lib/peat-gateway/data \
    PEAT_MESH_BIND=0.0.0.0:11204
USER 10001:10001
WORKDIR /var/lib/peat-gateway
VOLUME /var/lib/peat-gateway
EXPOSE 8080 7400 11204/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["/usr/local/bin/peat-gateway", "ready"]
ENTRYPOINT ["/usr/local/bin/peat-gateway"]
CMD ["serve"]
