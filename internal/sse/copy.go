package sse

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
)

// Copy sends on the whole events of a stream that this package wrote on another node. The end of that
// stream is an error, unless its last event was one.
func (s *Stream) Copy(from io.Reader) error {
	lines := bufio.NewReader(from)
	for event := (Event{}); ; {
		if lines.Buffered() == 0 {
			if err := s.Flush(); err != nil {
				return err
			}
		}
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return fmt.Errorf("the leader has ended the stream: %w", err)
		}
		switch field, value, _ := bytes.Cut(line[:len(line)-1], []byte(": ")); string(field) {
		case "id":
			event.ID = string(value)
		case "event":
			event.Name = string(value)
		case "data":
			if event.Data != nil {
				value = slices.Concat(event.Data, []byte{'\n'}, value)
			}
			event.Data = value
		case "":
			if event.ID != "" || event.Data != nil {
				err = s.Send(event)
			}
			if err != nil || event.Name == "error" {
				return cmp.Or(err, s.Flush())
			}
			event = Event{}
		}
	}
}
