package collation

import (
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/value"
)

// icuVersion is the only version that MongoDB writes and reads. Dumps carry it.
const icuVersion = "57.1"

// MongoDB's codes.
const (
	incompatibleVersion = 161
	missingField        = 40414
	unknownField        = 40415
)

// options are the fields of a specification.
type options struct {
	locale                            string
	strength                          int
	caseFirst, alternate, maxVariable string
	caseLevel, numeric                bool
	normalization, backwards          bool
}

// Parse reads a collation as MongoDB's commands have it. An empty one and the locale "simple" give nil.
func Parse(spec bson.Raw) (*Collation, error) {
	if len(spec) == 0 {
		return nil, nil
	}
	if err := value.Validate(spec); err != nil || value.Len(spec) == 0 {
		return nil, value.At(err, "collation")
	}
	locale := value.Get(spec, "locale")
	o := options{locale: strings.Clone(value.Text(locale)), strength: 3, caseFirst: "off", alternate: "non-ignorable", maxVariable: "punct"}
	language := locales[o.locale]
	if language != nil {
		o.normalization = language.normalization
		o.backwards = language.backwards
		if language.upperFirst {
			o.caseFirst = "upper"
		}
	}
	for name, v := range value.Fields(spec) {
		if err := o.set(name, v); err != nil {
			return nil, value.At(err, value.Member("collation", name))
		}
	}
	switch {
	case value.IsNullish(locale):
		return nil, value.Errorf(missingField, "collation", "it needs a locale")
	case o.locale == "simple":
		return nil, nil
	case language == nil:
		return nil, value.Lacking("this collation",
			value.Errorf(value.BadValue, "collation.locale", "the locale %s is not supported; use simple or one of %s",
				value.Brief(locale), strings.Join(slices.Sorted(maps.Keys(locales)), " ")))
	case o.backwards && o.strength == 1:
		return nil, value.Errorf(value.BadValue, "collation.backwards", "it needs a strength above 1")
	case o.caseFirst != "off" && o.strength < 3 && !o.caseLevel:
		return nil, value.Errorf(value.BadValue, "collation.caseFirst", "%q needs caseLevel or a strength above 2", o.caseFirst)
	case language.tailored && (o.caseLevel || o.caseFirst != "off" && !language.upperFirst):
		return nil, value.Lacking("this collation",
			value.Errorf(value.NotImplemented, "collation", "the locale %s supports neither caseLevel nor caseFirst", o.locale))
	case o.shifted() && o.maxVariable == "space":
		return nil, value.Lacking("this collation",
			value.Errorf(value.NotImplemented, "collation", `maxVariable "space" is not supported with alternate "shifted"`))
	}
	return &Collation{options: o, language: language, table: language.table()}, nil
}

// shifted reports whether spaces and punctuation count only from strength 4.
func (o *options) shifted() bool { return o.alternate == "shifted" }

func (o *options) set(name string, v value.Value) error {
	switch name {
	case "locale":
		return expect(v, value.TypeString)
	case "strength":
		if !value.IsNumber(v) {
			return expect(v, value.TypeInt32)
		}
		n, _ := value.Truncate(v)
		if n < 1 || n > 5 {
			return value.Errorf(value.BadValue, "", "it is from 1 to 5, not %s", value.Brief(v))
		}
		o.strength = int(n)
		return nil
	case "caseFirst":
		return setWord(&o.caseFirst, v, "off", "lower", "upper")
	case "alternate":
		return setWord(&o.alternate, v, "non-ignorable", "shifted")
	case "maxVariable":
		return setWord(&o.maxVariable, v, "punct", "space")
	case "caseLevel":
		return setFlag(&o.caseLevel, v)
	case "numericOrdering":
		return setFlag(&o.numeric, v)
	case "normalization":
		return setFlag(&o.normalization, v)
	case "backwards":
		return setFlag(&o.backwards, v)
	case "version":
		if v.Type == value.TypeString && value.Text(v) != icuVersion {
			return value.Errorf(incompatibleVersion, "", "the only version is %s, not %s", icuVersion, value.Brief(v))
		}
		return expect(v, value.TypeString)
	}
	return value.Errorf(unknownField, "", "a collation has no such option")
}

func setFlag(flag *bool, v value.Value) error {
	if v.Type == value.TypeBool {
		*flag = value.Truthy(v)
	}
	return expect(v, value.TypeBool)
}

func setWord(word *string, v value.Value, choices ...string) error {
	if v.Type != value.TypeString {
		return expect(v, value.TypeString)
	}
	i := slices.Index(choices, value.Text(v))
	if i < 0 {
		return value.Errorf(value.BadValue, "", "it is one of %s, not %s", strings.Join(choices, ", "), value.Brief(v))
	}
	*word = choices[i]
	return nil
}

// expect checks the type of an option. Null leaves the option as it is.
func expect(v value.Value, wanted value.Type) error {
	if v.Type == wanted || value.IsNullish(v) {
		return nil
	}
	return value.Errorf(value.TypeMismatch, "", "it must be of type %s, not %s", value.TypeName(wanted), value.TypeName(v.Type))
}

// Spec writes the collation with all its options, as MongoDB lists it. It is nil for nil.
func (c *Collation) Spec() bson.Raw {
	if c == nil {
		return nil
	}
	var b value.Builder
	b.Add("locale", value.String(c.locale))
	b.Add("caseLevel", value.Bool(c.caseLevel))
	b.Add("caseFirst", value.String(c.caseFirst))
	b.Add("strength", value.Int32(int32(c.strength)))
	b.Add("numericOrdering", value.Bool(c.numeric))
	b.Add("alternate", value.String(c.alternate))
	b.Add("maxVariable", value.String(c.maxVariable))
	b.Add("normalization", value.Bool(c.normalization))
	b.Add("backwards", value.Bool(c.backwards))
	b.Add("version", value.String(icuVersion))
	return b.Raw()
}
