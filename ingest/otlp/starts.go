package otlp

import "bytes"

// OTLP says that a start is unknown by making it equal to the point's time. Collectors do so for counters that they find
// running. An SDK knows its starts, but a short run or a coarse clock puts both times into one millisecond.

// SetUserAgent tells who sends the next request. An SDK's exporter names itself, even if the resource does not name the SDK.
func (d *Decoder) SetUserAgent(text []byte) {
	d.resource.sentBySDK = bytes.HasPrefix(text, []byte("OTel-OTLP-Exporter-"))
}

// madeBySDK reports whether an SDK has set the times of a resource's points.
func madeBySDK(attributes []attribute) (named bool) {
	for _, a := range attributes {
		switch string(a.key) {
		case "telemetry.sdk.name":
			named = true
		case "url.scheme", "http.scheme": // A Collector has scraped the SDK, and has copied the name from target_info.
			return false
		}
	}
	return named
}

// afterStart returns the time of a cumulative point, in a later millisecond than its known start. All times are nanoseconds.
// The start cannot move instead: the next point would have another start, which queries take for a reset.
func (d *Decoder) afterStart(start, at int64) int64 {
	if !d.resource.movesPoints || start <= 0 || start/nanosecondsPerMillisecond != at/nanosecondsPerMillisecond {
		return at
	}
	if start < at || d.resource.fromSDK {
		return at + nanosecondsPerMillisecond
	}
	return at
}
