package config

import (
	"errors"
	"time"
)

// HTTP is the listener and its limits.
type HTTP struct {
	Listen         string
	HeaderBytesMax uint64
	ConnectionsMax int
	// AddressConnectionsMax bounds the connections of one address.
	AddressConnectionsMax int
	// BodyRateMin is how many bytes a second a body must arrive with.
	BodyRateMin       uint64
	ReadHeaderTimeout time.Duration
	ReadTimeout       time.Duration
	WriteTimeout      time.Duration
	IdleTimeout       time.Duration
	ShutdownTimeout   time.Duration
}

func (h *HTTP) settings() []Setting {
	return []Setting{
		{Name: "http.listen", Default: "127.0.0.1:7480", Help: "Address and port of the HTTP listener. Before you expose it to the network, set up users or tokens in web.config.file, or an authenticating proxy.",
			value: textValue{&h.Listen}},
		{Name: "http.max-header-bytes", Default: "64KiB", Help: "Maximum size of a request's line and headers; larger ones get 431. It is also each busy connection's read buffer.",
			value: sizeValue{&h.HeaderBytesMax}},
		{Name: "http.max-connections", Default: "4096", Help: "Maximum number of open connections; more get 503 and are closed.",
			value: countValue{&h.ConnectionsMax}},
		{Name: "http.max-connections-per-address", Default: "1024", Help: "Maximum number of open connections per client address; more get 503 and are closed. With 0, only http.max-connections applies.",
			value: countValue{&h.AddressConnectionsMax}},
		{Name: "http.read-header-timeout", Default: "10s", Help: "Timeout for reading a request's headers.",
			value: durationValue{&h.ReadHeaderTimeout}},
		{Name: "http.read-timeout", Default: "5m", Help: "Timeout for reading a request's body.",
			value: durationValue{&h.ReadTimeout}},
		{Name: "http.min-body-rate", Default: "1KiB", Help: "Minimum upload speed in bytes per second. A body of known size may take 30 s plus its size divided by this rate, up to http.read-timeout. With 0, only that timeout applies.",
			value: sizeValue{&h.BodyRateMin}},
		{Name: "http.write-timeout", Default: "10m", Help: "Timeout for sending a response.",
			value: durationValue{&h.WriteTimeout}},
		{Name: "http.idle-timeout", Default: "2m", Help: "Time after which a connection without requests is closed.",
			value: durationValue{&h.IdleTimeout}},
		{Name: "http.shutdown-timeout", Default: "30s", Help: "Time that requests in flight have to finish when the node stops.",
			value: durationValue{&h.ShutdownTimeout}},
	}
}

func (h *HTTP) validate(*Config) error {
	return errors.Join(
		checkAddress("http.listen", h.Listen),
		check(h.HeaderBytesMax >= 4<<10 && h.HeaderBytesMax <= 16<<20, "http.max-header-bytes is %s: use 4KiB to 16MiB", FormatSize(h.HeaderBytesMax)),
		check(h.ConnectionsMax > 0, "http.max-connections is 0: nobody could connect"),
		within("http.read-header-timeout", h.ReadHeaderTimeout, 100*time.Millisecond, time.Hour),
		within("http.read-timeout", h.ReadTimeout, 100*time.Millisecond, 24*time.Hour),
		within("http.write-timeout", h.WriteTimeout, 100*time.Millisecond, 24*time.Hour),
		within("http.idle-timeout", h.IdleTimeout, 100*time.Millisecond, 24*time.Hour),
		within("http.shutdown-timeout", h.ShutdownTimeout, 0, time.Hour),
	)
}
