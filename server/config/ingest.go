package config

import (
	"errors"
	"time"

	"github.com/varve-db/varve/index"
)

// Ingest bounds writes.
type Ingest struct {
	BodyBytesMax       uint64
	DecodedBytesMax    uint64
	LineBytesMax       uint64
	InFlightBytesMax   AutoSize
	WaitingMax         int
	WaitMax            time.Duration
	LabelsMax          int
	LabelNameBytesMax  int
	LabelValueBytesMax int
	LabelsBytesMax     int
	StartZeros         bool
	TypeAndUnitLabels  bool

	HA HA // a section of its own
}

func (i *Ingest) settings() []Setting {
	return []Setting{
		{Name: "ingest.max-body-bytes", Default: "32MiB", Help: "Maximum size of a write request before decompression. An OTLP request may have 64MiB, unless you set this below its default.",
			value: sizeValue{&i.BodyBytesMax}},
		{Name: "ingest.max-decoded-bytes", Default: "128MiB", Help: "Maximum size of a write request once decompressed.",
			value: sizeValue{&i.DecodedBytesMax}},
		{Name: "ingest.max-line-bytes", Default: "16MiB", Help: "Maximum size of a line in line protocol, text or JSON lines. These formats are streamed, so their bodies may be of any size.",
			value: sizeValue{&i.LineBytesMax}},
		{Name: "ingest.max-in-flight-bytes", Default: "auto", Help: "Bytes that all write requests together may use while they are served; others wait. auto is a sixteenth of the memory.",
			value: autoSizeValue{&i.InFlightBytesMax}},
		{Name: "ingest.max-waiting", Default: "1024", Help: "Maximum number of queued write requests; more get 503, and senders retry them.",
			value: countValue{&i.WaitingMax}},
		{Name: "ingest.max-wait", Default: "5s", Help: "How long a write request waits in the queue before it gets 503.",
			value: durationValue{&i.WaitMax}},
		{Name: "ingest.max-labels", Default: "256", Help: "Maximum number of labels per series.",
			value: countValue{&i.LabelsMax}},
		{Name: "ingest.max-label-name-bytes", Default: "1024", Help: "Maximum length of a label name, in bytes.",
			value: countValue{&i.LabelNameBytesMax}},
		{Name: "ingest.max-label-value-bytes", Default: "65536", Help: "Maximum length of a label value, in bytes.",
			value: countValue{&i.LabelValueBytesMax}},
		{Name: "ingest.max-labels-bytes", Default: "131072", Help: "Maximum total length of a series' label names and values, in bytes.",
			value: countValue{&i.LabelsBytesMax}},
		{Name: "ingest.start-timestamp-zeros", Default: "false", value: boolValue{&i.StartZeros},
			Help: "Store a zero at the start timestamp of a counter that began within the last hour, so that its first value counts. Scrapes also need scrape.start-timestamps."},
		{Name: typeAndUnitSetting, Default: "false", value: boolValue{&i.TypeAndUnitLabels},
			Help: "Add the labels __type__ and __unit__ to the series of scrapes and OTLP."},
	}
}

func (i *Ingest) validate(*Config) error {
	return errors.Join(
		check(i.BodyBytesMax >= 1<<10 && i.BodyBytesMax <= 1<<30, "ingest.max-body-bytes is %s: use 1KiB to 1GiB", FormatSize(i.BodyBytesMax)),
		check(i.DecodedBytesMax >= i.BodyBytesMax && i.DecodedBytesMax <= 2<<30, "ingest.max-decoded-bytes is %s: use at least ingest.max-body-bytes (%s) and at most 2GiB",
			FormatSize(i.DecodedBytesMax), FormatSize(i.BodyBytesMax)),
		check(i.LineBytesMax >= 1<<10 && i.LineBytesMax <= 256<<20, "ingest.max-line-bytes is %s: use 1KiB to 256MiB", FormatSize(i.LineBytesMax)),
		check(i.InFlightBytesMax.Auto || i.InFlightBytesMax.Bytes >= i.DecodedBytesMax, "ingest.max-in-flight-bytes is %s: use at least ingest.max-decoded-bytes (%s), or auto",
			FormatSize(i.InFlightBytesMax.Bytes), FormatSize(i.DecodedBytesMax)),
		check(i.WaitingMax > 0, "ingest.max-waiting is 0: use at least 1"),
		within("ingest.max-wait", i.WaitMax, time.Millisecond, time.Minute),
		check(i.LabelsMax > 0, "ingest.max-labels is 0: a series has at least one label, its name"),
		check(i.LabelsMax <= index.LabelsMax, "ingest.max-labels is %d: use at most %d", i.LabelsMax, index.LabelsMax),
		check(i.LabelNameBytesMax >= len("__name__"), "ingest.max-label-name-bytes is %d: use at least %d", i.LabelNameBytesMax, len("__name__")),
		check(i.LabelValueBytesMax > 0, "ingest.max-label-value-bytes is 0: a metric's name is a label value"),
		check(i.LabelsBytesMax > len("__name__"), "ingest.max-labels-bytes is %d: use more than %d", i.LabelsBytesMax, len("__name__")),
	)
}
