package otlp

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// A sender repeats its resources in every request, and the Collector even for each scraper of a host. So a resource is
// recognized by its bytes, whatever the order of its attributes (resourceorder.go).
// Only a new one is read and translated.

const (
	resourcesBytesMax = 32 << 20
	// resourceBytesMax leaves room for the class path of a Java process.
	resourceBytesMax = 64 << 10
)

// Resources keeps the descriptions of resources, their exports and the numbers of their series, for all decoders of one storage.
type Resources struct {
	cache   *memory.Cache[uint64, *description]
	exports *memory.Cache[uint64, *exports]
	series  seriesCache
}

// NewResources returns an empty cache that charges use, which may be nil.
func NewResources(use *memory.Use) *Resources {
	cache := memory.NewCache[uint64, *description](resourcesBytesMax)
	cache.ChargeTo(use)
	sent := memory.NewCache[uint64, *exports](exportsBytesMax)
	sent.ChargeTo(use)
	return &Resources{cache: cache, exports: sent, series: seriesCache{use: use}}
}

// description is what a Resource message says of all its series. It is immutable once it is complete.
type description struct {
	// It holds only for these three.
	message    []byte
	options    *Options
	forcedText string
	// fields are those of message. They are nil if another order of them could give other labels.
	fields []hashedField

	attributes    []attribute
	id            uint64 // of the attributes, in any order
	bySDK         bool
	job, instance []byte
	base          []baseLabel
	problem       error // why none of its points can be stored

	// frame has base and the forced labels, and replaced hashes the labels that those have replaced.
	frame    frame
	replaced uint64

	// complete says that target is known. It is nil if the resource has no target_info.
	complete bool
	target   series.Labels
}

// resource is the ResourceMetrics message at hand.
type resource struct {
	*description
	earliest, until int64 // times of its points, in nanoseconds
	fromSDK         bool  // Its starts are known.
	movesPoints     bool  // see afterStart
	sentBySDK       bool  // as are all resources of the request
	forced          forced
	merged          []byte // of a message with several Resource fields
	// hash and hashed are what hashFields has found, if the Resource differs from the one before.
	hash   uint64
	hashed []hashedField
}

// resourceMetrics decodes a ResourceMetrics message: the resource is field 1, its scopes are 2.
func (d *Decoder) resourceMetrics(m []byte) error {
	r := &d.resource
	message, err := d.resourceMessage(m)
	if err != nil {
		return err
	}
	known := d.recallResource(message)
	if !known {
		if err := d.describeResource(message); err != nil {
			return err
		}
	}
	r.earliest, r.until = math.MaxInt64, math.MinInt64
	r.fromSDK = r.sentBySDK || r.bySDK
	r.movesPoints = d.options.SeparateStarts || r.fromSDK && d.options.Zeros != nil
	if err := d.beginExport(); err != nil {
		return err
	}
	d.watch.chosen = d.watch.chosen[:0]
	f := fields{rest: m}
	for f.next() {
		if f.FieldNum == 2 {
			if err := d.scopeMetrics(f.message()); err != nil {
				return err
			}
		}
	}
	if f.err != nil {
		return malformed("resource metrics", f.err)
	}
	d.endExport()
	d.findWriters()
	if err := d.targetInfo(); err != nil {
		return err
	}
	d.unlockIndex()
	if !known && r.complete && len(message) <= resourceBytesMax {
		d.options.Resources.cache.Put(r.key(), r.description, r.memoryBytes())
	}
	return nil
}

// resourceMessage returns the Resource of a ResourceMetrics message. Protobuf merges a repeated message by concatenation.
func (d *Decoder) resourceMessage(m []byte) (message []byte, err error) {
	r := &d.resource
	seen := 0
	f := fields{rest: m}
	for f.next() {
		if f.FieldNum != 1 {
			continue
		}
		seen++
		if seen == 1 {
			message = f.message()
			continue
		}
		if seen == 2 {
			r.merged = append(r.merged[:0], message...)
		}
		r.merged = append(r.merged, f.message()...)
		message = r.merged
	}
	return message, f.broken("resource metrics")
}

// recallResource makes a kept description the one at hand, and reports whether there is one.
func (d *Decoder) recallResource(message []byte) bool {
	r := &d.resource
	if d.applies(r.description) && bytes.Equal(r.message, message) {
		return true
	}
	r.hash, r.hashed = hashFields(message, r.hashed[:0])
	r.description = d.options.Resources.cache.Get(r.key())
	if !d.applies(r.description) {
		return false
	}
	return bytes.Equal(r.message, message) || sameFields(r.message, r.fields, message, r.hashed)
}

// key returns the key of the Resource in Resources.
func (r *resource) key() uint64 { return r.hash + r.forced.hash }

// applies reports whether a description was made with the request's options and forced labels.
func (d *Decoder) applies(known *description) bool {
	if known == nil || !known.complete || d.generalOnly {
		return false
	}
	return known.options == d.names.followed && known.forcedText == d.resource.forced.text
}

// describeResource reads a Resource message. The description shares no memory with the body or the decoder.
func (d *Decoder) describeResource(message []byte) error {
	if err := d.chargeMessage(message); err != nil {
		return err
	}
	r := &d.resource
	r.description = &description{message: bytes.Clone(message), options: d.names.followed, forcedText: r.forced.text}
	d.known.described = r.description
	own := d.text
	d.text = nil
	defer func() { d.text = own }()
	if err := d.attributes(r.message, 1, &r.attributes); err != nil {
		return err
	}
	for _, a := range r.attributes {
		r.id += a.hash()
	}
	r.bySDK = madeBySDK(r.attributes)
	hasJob := d.identifyResource()
	var replaces bool
	replaces, r.problem = d.promote(hasJob)
	// Of two attributes with one key or one label name the later one wins, and a problem is that of the first bad one.
	orderMatters := replaces || r.problem != nil || len(r.hashed) == 0 || repeatsKey(r.attributes)
	if !orderMatters {
		r.fields = slices.Clone(r.hashed)
	}
	r.base = d.identity(r.base)
	r.replaced = d.hashForced(r.base)
	r.frame.set(d.withForced(append([]baseLabel(nil), r.base...)), d.options.LabelRules)
	return nil
}

// The attributes that identify a resource: they become job and instance.
const (
	serviceName      = "service.name"
	serviceNamespace = "service.namespace"
	serviceInstance  = "service.instance.id"
)

func identifies(key []byte) bool {
	return string(key) == serviceName || string(key) == serviceNamespace || string(key) == serviceInstance
}

// identifyResource makes the resource's job and instance, and reports whether it has a service.name.
func (d *Decoder) identifyResource() (named bool) {
	r := &d.resource
	var namespace []byte
	var spaced bool
	for _, a := range r.attributes {
		switch string(a.key) {
		case serviceName:
			r.job, named = a.value, true
		case serviceNamespace:
			namespace, spaced = a.value, true
		case serviceInstance:
			r.instance = a.value
		}
	}
	if named && spaced {
		r.job = bytes.Join([][]byte{namespace, r.job}, []byte("/"))
	}
	return named
}

// promote makes labels of the resource's promoted attributes, and reports whether one replaces another.
// After an error none of its points can be stored.
func (d *Decoder) promote(hasJob bool) (replaces bool, err error) {
	r := &d.resource
	for _, a := range r.attributes {
		if !d.options.promotes(string(a.key), hasJob) {
			continue
		}
		name, err := d.names.label(a.key)
		// An attribute that nobody has asked for must not cost all points. The refusal of target_info reports it.
		fits := err == nil && validName(name, d.options.LabelRules) && validValue(a.value, &d.options.LabelRules)
		if !fits && !d.options.PromoteAll && !slices.Contains(d.options.Promote, string(a.key)) {
			continue
		}
		if err != nil {
			return false, fmt.Errorf("resource attribute: %w", err)
		}
		if len(r.base) > d.options.LabelRules.LabelsMax {
			return false, errAttributes
		}
		before := len(r.base)
		r.base = setBase(r.base, baseLabel{label{name, a.value}, true})
		replaces = replaces || len(r.base) == before
	}
	return replaces, nil
}

// identity adds job and instance to base.
func (d *Decoder) identity(base []baseLabel) []baseLabel {
	if r := &d.resource; len(r.job) > 0 {
		base = setBase(base, baseLabel{label{nameJob, r.job}, false})
	}
	if r := &d.resource; len(r.instance) > 0 {
		base = setBase(base, baseLabel{label{nameInstance, r.instance}, false})
	}
	return base
}

// memoryBytes returns about how much memory r holds. r may be nil.
func (r *description) memoryBytes() int {
	if r == nil {
		return 0
	}
	texts := cap(r.message) + len(r.forcedText) + cap(r.target) + len(r.job)
	for _, a := range r.attributes {
		texts += len(a.value) // Only strings lie in the message.
	}
	lists := int(unsafe.Sizeof(attribute{}))*cap(r.attributes) + int(unsafe.Sizeof(baseLabel{}))*(cap(r.base)+cap(r.frame.base))
	return int(unsafe.Sizeof(*r)) + texts + lists + hashedFieldBytes*cap(r.fields) + r.frame.memoryBytes()
}

func (a attribute) hash() uint64 { return xxh3.HashSeed(a.value, xxh3.Hash(a.key)) }
