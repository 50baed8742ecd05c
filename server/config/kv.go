package config

import "errors"

// KV bounds the generic keyspaces.
type KV struct {
	ValueBytesMax uint64
	BatchBytesMax uint64
}

func (k *KV) settings() []Setting {
	return []Setting{
		{Name: "kv.max-value-bytes", Default: "16MiB", Help: "Maximum size of a value in a keyspace; larger ones get 413.",
			value: sizeValue{&k.ValueBytesMax}},
		{Name: "kv.max-batch-bytes", Default: "64MiB", Help: "Maximum size of a batch for a keyspace; larger ones get 413.",
			value: sizeValue{&k.BatchBytesMax}},
	}
}

func (k *KV) validate(*Config) error {
	return errors.Join(
		check(k.ValueBytesMax > 0 && k.ValueBytesMax <= 1<<30, "kv.max-value-bytes is %s: use 1B to 1GiB", FormatSize(k.ValueBytesMax)),
		check(k.BatchBytesMax > 0 && k.BatchBytesMax <= 1<<30, "kv.max-batch-bytes is %s: use 1B to 1GiB", FormatSize(k.BatchBytesMax)),
	)
}
