package config

import "errors"

// Topics has the settings for topics.
type Topics struct {
	Database        int
	MessageBytesMax uint64
}

func (t *Topics) settings() []Setting {
	return []Setting{
		{Name: "topics.database", Default: "0", Help: "Redis database whose streams are the topics of /kv/topics. It must not have durability none or an allkeys eviction.",
			value: countValue{&t.Database}},
		{Name: "topics.max-message-bytes", Default: "1MiB", Help: "Maximum size of a message that is published by HTTP; larger ones get 413.",
			value: sizeValue{&t.MessageBytesMax}},
	}
}

func (t *Topics) validate(c *Config) error {
	return errors.Join(
		check(t.Database >= 0 && t.Database < max(c.Redis.Databases, 1), "topics.database is %d: use 0 to %d, or raise redis.databases", t.Database, c.Redis.Databases-1),
		check(t.MessageBytesMax > 0 && t.MessageBytesMax <= 32<<20, "topics.max-message-bytes is %s: use 1B to 32MiB", FormatSize(t.MessageBytesMax)),
	)
}
