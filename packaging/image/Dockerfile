# From the repository's root: docker build -f packaging/image/Dockerfile -t sluice .
# `make image` builds the same runtime image without a container engine: docs/guide/containers.md.
FROM swift:6.3-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends make
WORKDIR /src
COPY . .
RUN make build \
    && scripts/setup.sh install image-root \
    && scripts/image-root.sh .build/release/sluice /image \
    && mkdir /empty

FROM scratch
COPY --from=build /image /
COPY --from=build --chown=10001:10001 /empty /var/lib/sluice
USER 10001:10001
ENV PATH=/usr/bin
WORKDIR /etc/sluice
VOLUME ["/var/lib/sluice"]
EXPOSE 1883/tcp 8083/tcp 8090/tcp 18083/tcp
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["sluice", "ctl", "status", "--ready"]
ENTRYPOINT ["sluice"]
CMD ["start"]
