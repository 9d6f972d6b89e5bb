# Builds Parley's image, or with --target etcd an image of the etcd version that Parley is tested with:
#
#   docker build --tag parley:0.4.0 .
#   docker build --target etcd --tag parley-etcd:0.4.0 .
#
# Each image has one static binary and no shell. --build-arg VERSION=1.2.3 overrides the version.

FROM --platform=$BUILDPLATFORM golang:1.27 AS source
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
ENV CGO_ENABLED=0 GOOS=linux GOARCH=$TARGETARCH

FROM source AS build-etcd
RUN go build -ldflags "-s -w" -o out/usr/bin/etcd go.etcd.io/etcd/server/v3

FROM source AS build-parley
ARG VERSION
RUN go build -ldflags "-s -w -X parley/app/cli.release=$VERSION" -o out/usr/bin/parley ./cmd/parley
RUN install -d -m 1777 out/tmp && install -d -o 10001 -g 10001 out/var/lib/parley

FROM scratch AS etcd
COPY --from=build-etcd /src/out /
ENV PATH=/usr/bin
USER 10001:10001
ENTRYPOINT ["etcd"]

FROM scratch AS parley
# Cells verify S3, mail and push services against the public CAs.
COPY --from=source /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build-parley /src/out /
COPY LICENSE /usr/share/doc/parley/copyright
ENV PATH=/usr/bin
USER 10001:10001
ENTRYPOINT ["parley"]
