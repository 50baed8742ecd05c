package config

import (
	"errors"
	"fmt"

	"github.com/varve-db/varve/internal/intake"
)

// readAll is readDocument for a file of which no part may be ignored. Prometheus starts with such a file, so
// varve prometheus only lists the part as left out.
func (s *Scrape) readAll(path string, content []byte) ([]byte, error) {
	document, err := readDocument(path, content)
	if err != nil {
		return nil, err
	}
	found := ignoredPart(path, content)
	if len(found) > 0 && !s.asPrometheus {
		return nil, fmt.Errorf("%s:%d: %s", path, found[0].Line, found[0].Reason)
	}
	s.omitted = s.omitted.with(path, found)
	return document, nil
}

// ignoredPart returns the first repeated key or second document of a file that readDocument accepts.
func ignoredPart(path string, content []byte) []Omission {
	text, _ := intake.Whole(content) // readDocument has reported its error.
	ignored, found := errors.AsType[*intake.IgnoredError](intake.IgnoredYAML(text))
	if !found {
		return nil
	}
	return []Omission{{Name: "ignored YAML", File: path, Line: ignored.Line, Reason: ignored.Reason}}
}
