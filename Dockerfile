# The gateway with all features and the admin UI, for amd64 and arm64.
#
#   docker build --tag peat-gateway:0.1.0 .
#
# `--build-context binary=DIR` takes DIR/peat-gateway in the place of the stage `binary`, and compiles nothing.
# Releases pass the profiled binary of .ci/release that way.

FROM node:20-bookworm-slim AS ui
WORKDIR /src/ui
COPY ui/package.json ui/package-lock.json ./
RUN npm ci
COPY docs/reference/openapi.json ../docs/reference/
COPY ui ./
RUN npm run build && rm -r node_modules

FROM rust:1.95.0-slim-bookworm AS binary
RUN apt-get update \
    && apt-get install --yes --no-install-recommends clang g++ libclang-dev libssl-dev make mold pkg-config \
    && rm -r /var/lib/apt/lists/*
WORKDIR /src
COPY . .
COPY --from=ui /src/ui ui
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    PEAT_UI=required cargo build --release --locked --features full --bin peat-gateway \
    && strip --strip-debug -o /peat-gateway target/release/peat-gateway

# RocksDB needs libstdc++, Kafka needs libssl, and TLS clients need the public authorities.
FROM debian:bookworm-slim AS base
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates libssl3 libstdc++6 \
    && rm -r /var/lib/apt/lists/*

FROM base
ARG VERSION=0.1.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="peat-gateway" \
      org.opencontainers.image.description="The replicated gateway of Peat meshes" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
COPY --from=binary /peat-gateway /usr/local/bin/peat-gateway
# The copy makes a directory that the user owns, also on a base without a shell. A new volume takes that owner.
COPY --chown=10001:10001 LICENSE /var/lib/peat-gateway/
# The lock files tell scanners and the SBOM what the binary is made of.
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
