package recorded

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Role says what a timestamp is the time of.
type Role int

// The roles of timestamps.
const (
	OfPoint Role = iota
	OfStart
	OfExemplar
)

// Shifted returns a copy of the request, with all timestamps of points, starts and exemplars later by shift.
func (r Request) Shifted(shift time.Duration) Request {
	return r.Retimed(func(t time.Time, _ Role) time.Time { return t.Add(shift) })
}

// Retimed returns a copy of the request with other timestamps. They must lie in the years 2002 to 2108,
// in which a timestamp of each format has one length.
func (r Request) Retimed(move func(time.Time, Role) time.Time) Request {
	r.Body = slices.Clone(r.Body)
	r.At = move(r.At, OfPoint)
	r.visitTimestamps(func(encoded []byte, role Role) {
		if t := r.Format.readTime(encoded); t.UnixNano() != 0 { // 0 means unknown.
			r.Format.writeTime(encoded, move(t, role))
		}
	})
	return r
}

// NewRequest describes a body without compression.
func NewRequest(sender string, format Format, body []byte) Request {
	r := Request{Sender: sender, Format: format, Body: body}
	r.visitTimestamps(func(encoded []byte, role Role) {
		t := format.readTime(encoded)
		if t.After(r.At) {
			r.At = t
		}
		if role == OfPoint {
			r.Points++
		}
	})
	r.visitTimestamps(func(encoded []byte, role Role) {
		if role == OfPoint {
			r.Span = max(r.Span, r.At.Sub(format.readTime(encoded)))
		}
	})
	if format == Lines { // The fields of a line share its timestamp. No recorded line has an escape or a string.
		for line := range bytes.Lines(body) {
			_, values, _ := bytes.Cut(line, []byte(" "))
			r.Points += bytes.Count(values, []byte(","))
		}
	}
	return r
}

func (f Format) readTime(encoded []byte) time.Time {
	switch f {
	case OTLP:
		return time.Unix(0, int64(binary.LittleEndian.Uint64(encoded)))
	case Lines:
		nanoseconds, _ := strconv.ParseInt(string(encoded), 10, 64) // A line without a timestamp gives 0.
		return time.Unix(0, nanoseconds)
	}
	milliseconds, _ := binary.Uvarint(encoded)
	return time.UnixMilli(int64(milliseconds))
}

func (f Format) writeTime(encoded []byte, t time.Time) {
	switch f {
	case OTLP:
		binary.LittleEndian.PutUint64(encoded, uint64(t.UnixNano()))
	case Lines:
		copy(encoded, strconv.FormatInt(t.UnixNano(), 10))
	default:
		binary.PutUvarint(encoded, uint64(t.UnixMilli()))
	}
}

// visitTimestamps calls found with the bytes of each timestamp. The field numbers are those of
// opentelemetry-proto's metrics.proto, and of Prometheus's two types.proto.
func (r Request) visitTimestamps(found func(encoded []byte, role Role)) {
	visit := func(role Role, message []byte, path ...protowire.Number) {
		for encoded := range fields(message, path...) {
			found(encoded, role)
		}
	}
	switch r.Format {
	case OTLP:
		// Gauge, sum, histogram, exponential histogram and summary.
		kinds := []struct{ data, exemplars protowire.Number }{{5, 5}, {7, 5}, {9, 8}, {10, 11}, {11, 0}}
		for metric := range fields(r.Body, 1, 2, 2) {
			for _, kind := range kinds {
				for point := range fields(metric, kind.data, 1) {
					visit(OfStart, point, 2)
					visit(OfPoint, point, 3)
					visit(OfExemplar, point, kind.exemplars, 2)
				}
			}
		}
	case RemoteWrite1: // The recordings of remote write have only float samples.
		visit(OfPoint, r.Body, 1, 2, 2)
	case RemoteWrite2:
		visit(OfPoint, r.Body, 5, 2, 2)
		visit(OfStart, r.Body, 5, 2, 3)
	case Lines:
		for line := range bytes.Lines(r.Body) {
			line = bytes.TrimSpace(line)
			found(line[bytes.LastIndexByte(line, ' ')+1:], OfPoint)
		}
	}
}
