package fromgrafana

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// scaledUnit is a unit of Varve. With a factor, the query has to be multiplied, or else its values get the symbol.
type scaledUnit struct {
	name   string
	factor float64
	symbol string
}

// plainUnits maps Grafana's units to Varve's.
var plainUnits = map[string]string{
	"": "short", "none": "short", "short": "short", "sishort": "short", "locale": "short", "sci": "short", "string": "none",
	"hex": "none", "hex0x": "none", "bool": "short", "bool_yes_no": "short", "bool_on_off": "short",
	"percent": "percent", "percentunit": "ratio", "humidity": "suffix:%H",
	"bytes": "bytes", "decbytes": "si:B", "bits": "si:bit", "decbits": "si:bit",
	"binBps": "bytespersecond", "Bps": "si:B/s", "bps": "si:bit/s", "binbps": "si:bit/s", "pps": "suffix:packets/s",
	"s": "seconds", "dtdurations": "seconds", "dthms": "seconds", "dtdhms": "seconds", "clocks": "seconds",
	"ms": "milliseconds", "dtdurationms": "milliseconds", "clockms": "milliseconds", "dateTimeFromNow": "ago",
	"cps": "persecond", "ops": "suffix:ops/s", "reqps": "suffix:req/s", "rps": "suffix:reads/s", "wps": "suffix:writes/s",
	"iops": "suffix:io/s", "eps": "suffix:events/s", "mps": "suffix:msg/s", "recps": "suffix:rec/s", "rowsps": "suffix:rows/s",
	"cpm": "suffix:/min", "opm": "suffix:ops/min", "reqpm": "suffix:req/min", "rpm": "suffix:reads/min", "wpm": "suffix:writes/min",
	"epm": "suffix:events/min", "mpm": "suffix:msg/min", "recpm": "suffix:rec/min", "rowspm": "suffix:rows/min",
	"celsius": "suffix:°C", "fahrenheit": "suffix:°F", "farenheit": "suffix:°F", "kelvin": "suffix:K", "degree": "suffix:°",
	"hertz": "si:Hz", "rothz": "si:Hz", "rotrpm": "suffix:rpm", "flops": "si:FLOPS", "Hs": "si:H/s",
	"watt": "si:W", "watth": "si:Wh", "joule": "si:J", "volt": "si:V", "amp": "si:A", "amph": "si:Ah", "voltamp": "si:VA", "ohm": "si:Ω",
	"mwatt": "suffix:mW", "mvolt": "suffix:mV", "mamp": "suffix:mA", "mamph": "suffix:mAh", "Wm2": "suffix:W/m²",
	"pressurepa": "si:Pa", "pressurehpa": "suffix:hPa", "pressurekpa": "suffix:kPa", "pressurehg": "suffix:inHg",
	"velocityms": "suffix:m/s", "velocitykmh": "suffix:km/h", "litre": "suffix:L", "m3": "suffix:m³", "conμgm3": "suffix:μg/m³",
	"candela": "suffix:cd", "pixel": "suffix:px", "accMS2": "suffix:m/s²", "accFS2": "suffix:ft/s²", "accG": "suffix:g",
	"radian": "suffix:rad", "areaM2": "suffix:m²", "areaF2": "suffix:ft²", "areaMI2": "suffix:mi²", "acres": "suffix:ac",
	"hectares": "suffix:ha", "conppb": "suffix:ppb", "conngm3": "suffix:ng/m³", "conngNm3": "suffix:ng/Nm³",
	"conμgNm3": "suffix:μg/Nm³", "conmgm3": "suffix:mg/m³", "conmgNm3": "suffix:mg/Nm³", "congm3": "suffix:g/m³",
	"congNm3": "suffix:g/Nm³", "conmgdL": "suffix:mg/dL", "conmmolL": "suffix:mmol/L", "kwattm": "suffix:kW·min",
	"mohm": "suffix:mΩ", "µfarad": "suffix:µF", "nfarad": "suffix:nF", "pfarad": "suffix:pF", "ffarad": "suffix:fF",
	"mhenry": "suffix:mH", "µhenry": "suffix:µH", "flowgpm": "suffix:gpm", "flowcms": "suffix:m³/s", "flowcfs": "suffix:cfs",
	"flowcfm": "suffix:cfm", "litreh": "suffix:L/h", "flowlpm": "suffix:L/min", "flowmlpm": "suffix:mL/min", "radmsv": "suffix:mSv",
	"radusv": "suffix:µSv", "radmsvh": "suffix:mSv/h", "radusvh": "suffix:µSv/h", "rotrads": "suffix:rad/s", "rotdegs": "suffix:°/s",
	"velocityknot": "suffix:kn", "mlitre": "suffix:mL", "Nm3": "suffix:Nm³", "dm3": "suffix:dm³", "gallons": "suffix:gal",
	"Kibits": "suffix:Kibit/s", "Mibits": "suffix:Mibit/s", "Gibits": "suffix:Gibit/s", "Tibits": "suffix:Tibit/s",
	"Pibits": "suffix:Pibit/s", "eflops": "suffix:EFLOPS", "zflops": "suffix:ZFLOPS", "yflops": "suffix:YFLOPS",
	"EHs": "suffix:EH/s", "voltampreact": "si:var", "watthperkg": "si:Wh/kg", "ev": "si:eV", "farad": "si:F", "henry": "si:H",
	"lumens": "si:lm", "forceNm": "si:Nm", "forceN": "si:N", "radbq": "si:Bq", "radci": "si:Ci", "radgy": "si:Gy",
	"radrad": "si:rad", "radsv": "si:Sv", "radrem": "si:rem", "radexpckg": "si:C/kg", "radr": "si:R", "radsvh": "si:Sv/h",
}

var scaledUnits = map[string]scaledUnit{
	"ns": {"seconds", 1e-9, "ns"}, "µs": {"seconds", 1e-6, "µs"}, "timeticks": {"seconds", 0.01, "cs"},
	"m": {"seconds", 60, "min"}, "h": {"seconds", 3600, "h"}, "d": {"seconds", 86400, "d"},
	"kbytes": {"bytes", 1 << 10, "KiB"}, "mbytes": {"bytes", 1 << 20, "MiB"},
	"gbytes": {"bytes", 1 << 30, "GiB"}, "tbytes": {"bytes", 1 << 40, "TiB"},
	"deckbytes": {"si:B", 1e3, "kB"}, "decmbytes": {"si:B", 1e6, "MB"}, "decgbytes": {"si:B", 1e9, "GB"}, "dectbytes": {"si:B", 1e12, "TB"},
	"KiBs": {"bytespersecond", 1 << 10, "KiB/s"}, "MiBs": {"bytespersecond", 1 << 20, "MiB/s"},
	"GiBs": {"bytespersecond", 1 << 30, "GiB/s"},
	"KBs":  {"si:B/s", 1e3, "kB/s"}, "MBs": {"si:B/s", 1e6, "MB/s"}, "GBs": {"si:B/s", 1e9, "GB/s"},
	"Kbits": {"si:bit/s", 1e3, "kbit/s"}, "Mbits": {"si:bit/s", 1e6, "Mbit/s"}, "Gbits": {"si:bit/s", 1e9, "Gbit/s"},
	"kwatt": {"si:W", 1e3, "kW"}, "megwatt": {"si:W", 1e6, "MW"}, "kwatth": {"si:Wh", 1e3, "kWh"}, "kvolt": {"si:V", 1e3, "kV"},
	"pbytes": {"bytes", 1 << 50, "PiB"}, "TiBs": {"bytespersecond", 1 << 40, "TiB/s"}, "PiBs": {"bytespersecond", 1 << 50, "PiB/s"},
	"mflops": {"si:FLOPS", 1e6, "MFLOPS"}, "gflops": {"si:FLOPS", 1e9, "GFLOPS"}, "tflops": {"si:FLOPS", 1e12, "TFLOPS"},
	"pflops": {"si:FLOPS", 1e15, "PFLOPS"}, "decpbytes": {"si:B", 1e15, "PB"}, "TBs": {"si:B/s", 1e12, "TB/s"},
	"PBs": {"si:B/s", 1e15, "PB/s"}, "Tbits": {"si:bit/s", 1e12, "Tbit/s"}, "Pbits": {"si:bit/s", 1e15, "Pbit/s"},
	"gwatt": {"si:W", 1e9, "GW"}, "kvoltamp": {"si:VA", 1e3, "kVA"}, "kvoltampreact": {"si:var", 1e3, "kvar"},
	"mwatth": {"si:Wh", 1e6, "MWh"}, "kamph": {"si:Ah", 1e3, "kAh"}, "kamp": {"si:A", 1e3, "kA"}, "kohm": {"si:Ω", 1e3, "kΩ"},
	"Mohm": {"si:Ω", 1e6, "MΩ"}, "forcekNm": {"si:Nm", 1e3, "kNm"}, "forcekN": {"si:N", 1e3, "kN"}, "KHs": {"si:H/s", 1e3, "kH/s"},
	"MHs": {"si:H/s", 1e6, "MH/s"}, "GHs": {"si:H/s", 1e9, "GH/s"}, "THs": {"si:H/s", 1e12, "TH/s"}, "PHs": {"si:H/s", 1e15, "PH/s"},
	"rotkhz": {"si:Hz", 1e3, "kHz"}, "rotmhz": {"si:Hz", 1e6, "MHz"}, "rotghz": {"si:Hz", 1e9, "GHz"},
}

// truthWords are the texts of Grafana's Boolean units, for 0 and for all other values.
var truthWords = map[string][2]string{"bool": {"False", "True"}, "bool_yes_no": {"No", "Yes"}, "bool_on_off": {"Off", "On"}}

// lookUpUnit takes an unknown unit for a suffix, as Grafana does.
func lookUpUnit(id string) scaledUnit {
	id = oneLine(id)
	if name, ok := plainUnits[id]; ok {
		return scaledUnit{name: name}
	}
	if unit, ok := scaledUnits[id]; ok {
		return unit
	}
	if strings.HasPrefix(id, "dateTime") || strings.HasPrefix(id, "time:") {
		return scaledUnit{name: "date"}
	}
	// Grafana's si: may include a prefix, as in si:mF, so it must not get a second one.
	for _, family := range strings.Fields("suffix: prefix: si: count: currency: currency length mass pressure velocity") {
		if symbol, ok := strings.CutPrefix(id, family); ok && symbol != "" {
			return scaledUnit{name: "suffix:" + strings.TrimSpace(symbol)}
		}
	}
	return scaledUnit{name: "suffix:" + id}
}

// withoutFactor returns a unit of Grafana that means the same, and for which the query stays as it is.
func withoutFactor(id string) string {
	if unit, ok := scaledUnits[id]; ok {
		return "suffix:" + unit.symbol
	}
	return id
}

// scale multiplies a bound as the server multiplies the query, so a value that equals the bound still does.
func (u scaledUnit) scale(bound *float64) *float64 {
	if bound == nil || u.factor == 0 {
		return bound
	}
	return new(*bound * u.factor)
}

func (q *queryDraft) finalUnit() scaledUnit {
	if q.needsName() { // A product lacks the metric's name.
		return lookUpUnit(withoutFactor(q.unit))
	}
	return lookUpUnit(q.unit)
}

func (q *queryDraft) convertUnit(showsFigures bool) {
	unit := q.finalUnit()
	q.style.Unit = unit.name
	// Grafana writes these numbers without a prefix. Only a graph without figures and decimals loses nothing by one.
	if slices.Contains([]string{"", "none", "locale"}, q.unit) && (showsFigures || q.style.Decimals != nil) {
		q.style.Unit = "suffix:"
	}
	q.style.Min = unit.scale(q.style.Min)
	q.style.Max = unit.scale(q.style.Max)
	for i, step := range q.style.Steps {
		q.style.Steps[i].From = unit.scale(step.From)
	}
	for i, m := range q.style.Mappings {
		q.style.Mappings[i].From = unit.scale(m.From)
		q.style.Mappings[i].To = unit.scale(m.To)
	}
	if unit.factor != 0 {
		q.expr = enclosed(q.expr) + " * " + strconv.FormatFloat(unit.factor, 'f', -1, 64)
	}
	if words, ok := truthWords[q.unit]; ok {
		for i, m := range q.style.Mappings {
			if m.Text == "" && m.From != nil { // It only sets a level, and would hide the word.
				q.style.Mappings[i].Text = words[1]
				if *m.From == 0 {
					q.style.Mappings[i].Text = words[0]
				}
			}
		}
		zero := new(float64)
		q.style.Mappings = slices.Concat(q.style.Mappings, []views.Mapping{{From: zero, To: zero, Text: words[0]}, {Text: words[1]}})
	}
}

// oldUnit returns the unit of an old graph's axis, or of a singlestat with the texts around its number.
func (p *panelDraft) oldUnit(axis int) string {
	unit := cmp.Or(itemAt(p.in.children("yaxes"), axis).text("format"), itemAt(p.in.texts("y_formats"), axis), p.in.text("format"))
	affix := oneLine(p.in.text("prefix") + " " + p.in.text("postfix"))
	switch {
	case affix == "" || affix == "s" && unit == "s":
	case lookUpUnit(unit).name == "short":
		return "suffix:" + affix
	case unit == "bytes" && affix == "/s":
		return "binBps"
	case axis == 0:
		p.out.Title = oneLine(p.out.Title + " (" + affix + ")")
	}
	return unit
}
