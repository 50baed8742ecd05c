package config

import (
	"log/slog"
)

// Log is what the node says about itself.
type Log struct {
	Level  slog.Level
	Format string // text or json
}

func (l *Log) settings() []Setting {
	return []Setting{
		{Name: "log.level", Default: "info", Live: true, Help: "Log level: debug, info, warn or error.",
			value: levelValue{&l.Level}},
		{Name: "log.format", Default: "text", Help: "Format of the log on standard error.",
			value: choiceValue{&l.Format, []string{"text", "json"}}},
	}
}

// validate accepts all values.
func (*Log) validate(*Config) error { return nil }
