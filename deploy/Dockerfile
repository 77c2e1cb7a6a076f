# One image with command, node, coordinator and gateway;
# deploy/entrypoint.sh picks one by its first argument.
#
# A plain `docker build` makes the production image, with Cargo's profile `dist`. docker-compose.yml
# passes BUILD_PROFILE=quick, which compiles sooner and is only for trying Quorate out.
#
# The base images are arguments, so that a mirror or an image of your own can stand in:
#   docker build -f deploy/Dockerfile --build-arg BUILD_IMAGE=registry.example/rust:1.100-bookworm .
#
# The target `prebuilt` compiles nothing. It takes programs that exist already from the root of the
# build context, here from target/release:
#   tar -c deploy LICENSE-* -C target/release quorate quorate-node quorate-coordinator quorate-gateway |
#       docker build -f deploy/Dockerfile --target prebuilt -t quorate:local -
ARG BUILD_IMAGE=rust:1.100-bookworm
ARG RUNTIME_IMAGE=debian:bookworm-slim

FROM ${RUNTIME_IMAGE} AS runtime
# Providers, webhooks, witnesses and databases show certificates, and Debian's images trust nobody.
RUN [ -s /etc/ssl/certs/ca-certificates.crt ] || { apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*; }
# A fixed number, so that a host can name it. The folders are mount points: a fresh volume takes
# over their owner and mode.
RUN groupadd --gid 10001 quorate \
    && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /nonexistent \
        --shell /usr/sbin/nologin quorate \
    && install -d -o 10001 -g 10001 -m 0700 /data /kek /operator \
    && install -d -o 10001 -g 10001 -m 0755 /public /roster
COPY deploy/entrypoint.sh /usr/local/bin/quorate-entrypoint
# With this file among the sources, a context without the licences still builds.
COPY deploy/Dockerfile LICENSE-* /usr/share/doc/quorate/
# COPY keeps the checkout's modes and line ends, and Docker's older builder has no --chmod.
RUN sed -i 's/\r$//' /usr/local/bin/quorate-entrypoint \
    && chmod 0755 /usr/local/bin/quorate-entrypoint && chmod 0644 /usr/share/doc/quorate/*
USER 10001:10001
# The programs drain on SIGTERM.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=4s --start-period=60s --retries=3 \
    CMD ["quorate-entrypoint", "health"]
ENTRYPOINT ["quorate-entrypoint"]
CMD ["quorate", "--help"]

# Sets the modes in a stage of its own, since a chmod would store each program twice.
FROM ${RUNTIME_IMAGE} AS programs
# Docker's older builder makes every stage on its way to the last one. It finds no programs here then,
# and needs another file to copy.
COPY deploy/entrypoint.sh quorate* /context/
RUN mkdir /out && find /context -type f -name 'quorate*' -exec install -t /out {} +

FROM runtime AS prebuilt
COPY --from=programs /out/ /usr/local/bin/

FROM ${BUILD_IMAGE} AS build
WORKDIR /src
COPY . .
# The context has no Markdown, so that editing it compiles nothing, but some crates include their README
# as documentation. A checkout on Windows may have files in place of links, and CRLF in embedded texts.
RUN for crate in crates/*; do touch "$crate/README.md"; done \
    && find crates -maxdepth 2 -name proto -type f -exec ln -sf ../../proto {} ';' \
    && find crates -name '*.txt' -exec sed -i 's/\r$//' {} +
# The context has no .git. For the commit in `--version`: --build-arg QUORATE_COMMIT=$(git rev-parse HEAD)
ARG QUORATE_COMMIT
ARG BUILD_PROFILE=dist
# With this flag, curve25519-dalek uses AVX-512 on the processors that have it.
RUN if [ "$(uname -m)" = x86_64 ] && [ "$BUILD_PROFILE" != quick ]; then \
        export RUSTFLAGS='--cfg=curve25519_dalek_backend="avx512"'; \
    fi \
    && cargo build --profile "$BUILD_PROFILE" --locked \
        -p quorate-cli -p quorate-node -p quorate-coordinator -p quorate-gateway --bins \
    && (cd "target/$BUILD_PROFILE" \
        && install -D -t /out quorate quorate-node quorate-coordinator quorate-gateway) \
    && rm -rf target

FROM runtime
ARG BUILD_PROFILE=dist
LABEL quorate.profile=$BUILD_PROFILE
COPY --from=build /out/ /usr/local/bin/
