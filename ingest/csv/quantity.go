package csv

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// quantity is a cell that was cut into its number and its unit, such as 1.2 GiB, 12.5% or -$1,200.50.
type quantity struct {
	digits   []byte
	negative bool
	scale
	foreign bool // The unit is not a known one.
}

// scale converts a unit to its base unit.
type scale struct {
	unit   string // the base unit; "" for a plain number
	factor float64
}

// scales are the known units. Grafana picks a multiple for each cell, so a column becomes its base unit.
var scales = func() map[string]scale {
	all := map[string]scale{
		"K": {"", 1e3}, "k": {"", 1e3}, "M": {"", 1e6}, "Mil": {"", 1e6}, "Bil": {"", 1e9}, "Tri": {"", 1e12}, "Quadr": {"", 1e15},
		"ns": {"s", 1e-9}, "us": {"s", 1e-6}, "µs": {"s", 1e-6}, "μs": {"s", 1e-6}, "ms": {"s", 1e-3}, "s": {"s", 1},
	}
	for _, plain := range strings.Fields("% %H ‰ ° °C °F ℃ ℉ ppm ppb rpm dB dBm lx lux psi km/h m/s mph") {
		all[plain] = scale{plain, 1}
	}
	for name, seconds := range map[string]float64{
		"sec": 1, "second": 1, "min": 60, "minute": 60, "hour": 3600, "day": 86400, "week": 7 * 86400, "year": 365 * 86400,
	} {
		all[name] = scale{"s", seconds}
		all[name+"s"] = all[name]
	}
	large := map[string]float64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "P": 1e15}
	binary := map[string]float64{"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, "Pi": 1 << 50}
	small := map[string]float64{"h": 100, "m": 1e-3, "µ": 1e-6, "μ": 1e-6, "n": 1e-9}
	multiples := func(units string, prefixes ...map[string]float64) {
		for _, unit := range strings.Fields(units) {
			for _, some := range prefixes {
				for prefix, factor := range some {
					all[prefix+unit] = scale{unit, factor}
				}
			}
		}
	}
	multiples("B B/s Bps b b/s bps bit bit/s p/s", large, binary)
	multiples("W Wh VA var V A Ah Hz J Pa bar Ω", large, small)
	for _, rate := range strings.Fields("ops/s req/s rd/s wr/s io/s c/s evt/s msg/s rec/s rows/s ops/m req/m rd/m wr/m c/m") {
		for prefix, factor := range map[string]float64{"": 1, "K ": 1e3, "M ": 1e6, "B ": 1e9, "T ": 1e12} {
			all[prefix+rate] = scale{rate, factor}
		}
	}
	return all
}()

// amounts are the multiples of a currency, as in $1.2K.
var amounts = map[string]float64{"": 1, "K": 1e3, "k": 1e3, "M": 1e6, "B": 1e9, "T": 1e12}

// currencies matches a currency's sign, or one of the usual codes.
const currencies = `[A-Z]{0,2}\p{Sc}|USD|EUR|GBP|CHF|JPY|CNY|INR|CAD|AUD|SEK|NOK|DKK|PLN|CZK|BRL|kr\.?|zł|Kč`

var (
	currencyBefore = regexp.MustCompile(`^(?:` + currencies + `)`)
	currencyAfter  = regexp.MustCompile(`(?:` + currencies + `)$`)
	// temperatures are the names of columns in which K is kelvin.
	temperatures = regexp.MustCompile(`(?i)(^|[^a-z])temp|kelvin`)
)

// quantityOf cuts a cell that is no plain number. Name is that of its column.
func quantityOf(cell []byte, name string) (q quantity, ok bool) {
	cell = withoutMark(bytes.TrimSpace(cell))
	accounting := len(cell) > 2 && cell[0] == '(' && cell[len(cell)-1] == ')'
	if accounting {
		cell = cell[1 : len(cell)-1]
	}
	if rest, found := bytes.CutSuffix(cell, []byte("-")); found && !accounting { // as SAP writes it
		accounting = true
		cell = rest
	}
	for _, minus := range []string{"-", "\u2212"} {
		if rest, found := bytes.CutPrefix(cell, []byte(minus)); found {
			q.negative = true
			cell = rest
		}
	}
	end := bytes.LastIndexAny(cell, "0123456789") + 1
	if end == 0 || accounting && q.negative {
		return q, false
	}
	q.negative = q.negative || accounting
	currency := currencyBefore.Find(cell[:end])
	q.digits = bytes.TrimSpace(cell[len(currency):end])
	suffix := bytes.TrimSpace(cell[end:])
	if currency == nil {
		currency = currencyAfter.Find(suffix)
		suffix = bytes.TrimSpace(suffix[:len(suffix)-len(currency)])
	}
	first, _ := utf8.DecodeRune(suffix)
	spaced := !bytes.HasPrefix(cell[end:], suffix)
	known, isKnown := scales[string(suffix)]
	switch {
	case currency != nil:
		q.scale = scale{string(currency), amounts[string(suffix)]}
		return q, q.factor != 0
	case len(suffix) == 0:
		q.factor = 1
		return q, accounting
	case !spaced && unicode.IsLetter(first) && (len(suffix) == 1 || !isKnown): // 5m, 10G and 5xx are names
		return q, false
	case string(suffix) == "K" && temperatures.MatchString(name):
		q.scale = scale{"K", 1}
	case isKnown:
		q.scale = known
	default:
		q.scale = scale{string(suffix), 1}
		q.foreign = true
		return q, spaced
	}
	return q, true
}

// value returns the quantity in its base unit.
func (q quantity) value(separator byte) (float64, bool) {
	v, ok := number(q.digits, separator)
	if q.negative {
		v = -v
	}
	if !ok || q.factor == 1 {
		return v, ok
	}
	// 1.1 K is 1100, and not the product of two binary fractions.
	v, err := strconv.ParseFloat(strconv.FormatFloat(v*q.factor, 'e', 14, 64), 64)
	return v, err == nil
}

// unitText names a base unit in a message.
func unitText(unit string) string {
	if unit == "" {
		return "no unit"
	}
	return "the unit " + strconv.Quote(unit)
}
