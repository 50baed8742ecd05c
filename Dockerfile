# syntax=docker/dockerfile:1

FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN --mount=type=cache,target=/go/pkg/mod go mod download
COPY . .
ARG VERSION=development
# With TAGS= the build is quicker and has only the common kinds of service discovery.
ARG TAGS=sd_all
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 go build -trimpath -tags "${TAGS}" -ldflags "-s -w -X main.version=${VERSION}" -o /out/varve ./cmd/varve
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 go run -C contrib/release ./notices/print ${TAGS} > /out/THIRD_PARTY_NOTICES
# Folders of the image below, owned by the user that it runs as.
RUN mkdir -p /out/data /out/bin && ln -s ../varve /out/bin/prometheus
# COPY keeps a folder's mode only if it copies the folder's parent.
RUN mkdir -p /out/root/tmp && chmod 1777 /out/root/tmp

# docker build --target prometheus makes the image for the Prometheus Operator.
FROM scratch AS prometheus
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build --chown=65534:65534 /out/data /prometheus
COPY --from=build --chown=65534:65534 /out/data /backups
COPY --from=build /out/root/ /
COPY --from=build /out/bin /bin
COPY --from=build /out/varve /varve
COPY --from=build /src/LICENSE /out/THIRD_PARTY_NOTICES /
USER 65534:65534
ENV VARVE_URL=http://127.0.0.1:9090
WORKDIR /prometheus
VOLUME /prometheus
EXPOSE 9090
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/varve", "health", "--url=http://127.0.0.1:9090"]
ENTRYPOINT ["/bin/prometheus"]
CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build --chown=65532:65532 /out/data /data
COPY --from=build --chown=65532:65532 /out/data /backups
COPY --from=build /out/root/ /
COPY --from=build /out/varve /varve
COPY --from=build /src/LICENSE /out/THIRD_PARTY_NOTICES /
USER 65532:65532
# With this variable, the defaults are /data and :7480, and flags without a command go to serve.
ENV IN_VARVE_IMAGE=1
VOLUME /data
EXPOSE 7480
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["/varve", "health"]
ENTRYPOINT ["/varve"]
CMD ["serve"]
