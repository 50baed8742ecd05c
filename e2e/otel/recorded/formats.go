package recorded

// Format is what a request speaks.
type Format int

// The formats of the recordings.
const (
	OTLP Format = iota
	RemoteWrite1
	RemoteWrite2
	Lines
)

var extensions = []string{OTLP: ".pb", RemoteWrite1: ".rw1", RemoteWrite2: ".rw2", Lines: ".lp"}

// Extension returns the ending of a request's file in a recording.
func (f Format) Extension() string { return extensions[f] }

// Path returns where Varve takes the format.
func (f Format) Path() string {
	switch f {
	case OTLP:
		return Path
	case Lines:
		return "/api/v2/write?bucket=hosts&org=shop&precision=ns"
	}
	return "/api/v1/write"
}

// ContentType returns the value of that header.
func (f Format) ContentType() string {
	switch f {
	case RemoteWrite2:
		return "application/x-protobuf;proto=io.prometheus.write.v2.Request"
	case Lines:
		return "text/plain"
	}
	return "application/x-protobuf"
}
