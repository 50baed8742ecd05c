package config

import (
	"errors"
	"strings"
	"time"
)

// Blobs says how the object store of large values is reached.
type Blobs struct {
	Endpoint    string
	Region      string
	Insecure    bool
	PathStyle   bool
	Timeout     time.Duration
	KeepObjects time.Duration
}

func (b *Blobs) settings() []Setting {
	return []Setting{
		{Name: "kv.s3.endpoint", Help: "Host and port of the S3 server for keyspaces whose policy has external; empty is Amazon's. Keys come from the environment, as for backups.",
			value: textValue{&b.Endpoint}},
		{Name: "kv.s3.region", Help: "Region of the buckets; empty asks the server.",
			value: textValue{&b.Region}},
		{Name: "kv.s3.insecure", Default: "false", Help: "Speak plain HTTP to the S3 server.",
			value: boolValue{&b.Insecure}},
		{Name: "kv.s3.path-style", Default: "false", Help: "Put the bucket into the path, not into the host name.",
			value: boolValue{&b.PathStyle}},
		{Name: "kv.s3.timeout", Default: "1m", Help: "Longest wait for the S3 server to take or send more bytes. A request is sent up to eight times.",
			value: durationValue{&b.Timeout}},
		{Name: "kv.s3.keep-deleted", Default: "1h", Help: "Time for which the object of a deleted or replaced value stays. Downloads at other nodes and restored backups rely on it.",
			value: durationValue{&b.KeepObjects}},
	}
}

func (b *Blobs) validate(*Config) error {
	return errors.Join(
		check(!strings.ContainsAny(b.Endpoint, "/@ "), "kv.s3.endpoint is more than a host and a port: write it as minio.example:9000, and set kv.s3.insecure for plain HTTP"),
		within("kv.s3.timeout", b.Timeout, 100*time.Millisecond, time.Hour),
		within("kv.s3.keep-deleted", b.KeepObjects, time.Second, 10*365*24*time.Hour),
	)
}
