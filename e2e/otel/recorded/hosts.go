package recorded

import (
	"bytes"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// HostPrefix begins the name of each host in the recordings of remote write and line protocol.
const HostPrefix = "web-"

// CopiesMax is how many copies Renamed can tell apart.
const CopiesMax = 36 * 36 * 36

// Renamed returns the nth copy of the request, which other hosts seem to have sent. The number
// replaces the first three bytes of their names.
func (r Request) Renamed(n int) Request {
	r.Body = slices.Clone(r.Body)
	digits := strconv.FormatInt(int64(CopiesMax+n), 36)[1:]
	if r.Format != OTLP {
		r.Body = bytes.ReplaceAll(r.Body, []byte(HostPrefix), []byte(digits+"-"))
		return r
	}
	for attribute := range fields(r.Body, 1, 1, 1) {
		switch string(field(attribute, 1)) {
		case "host.name", "agent", "service.instance.id":
			copy(field(attribute, 2, 1), digits)
		}
	}
	return r
}

// Without returns an OTLP request without the resources that have a certain attribute.
func (r Request) Without(key string) Request {
	hasKey := func(name []byte) bool { return string(name) == key }
	var body []byte
	for resource := range fields(r.Body, 1) {
		if !slices.ContainsFunc(slices.Collect(fields(resource, 1, 1, 1)), hasKey) {
			body = protowire.AppendBytes(protowire.AppendTag(body, 1, protowire.BytesType), resource)
		}
	}
	return NewRequest(r.Sender, OTLP, body)
}
