package csv

import (
	"strings"
	"testing"
)

const fluxExport = `#group,false,false,true,true,false,false,true,true,true
#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,dateTime:RFC3339,double,string,string,string
#default,_result,,,,,,,,a
,result,table,_start,_stop,_time,_value,_field,_measurement,host
,,0,2024-01-31T00:00:00Z,2024-02-01T00:00:00Z,2024-01-31T10:45:00Z,15.432,used,mem,
,,1,2024-01-31T00:00:00Z,2024-02-01T00:00:00Z,2024-01-31T10:45:00.5Z,7,used,mem,101

#group,false,false,false,false,true,true
#datatype,string,long,dateTime:RFC3339,boolean,string,string
#default,_result,,,,,
,result,table,_time,_value,_field,_measurement
,,2,2024-01-31T10:45:00Z,true,open,door

#group,false,false,false,false,true,true
#datatype,string,long,dateTime:RFC3339,string,string,string
#default,_result,,,,,
,result,table,_time,_value,_field,_measurement
,,3,2024-01-31T10:45:00Z,12,note,door
,,4,2024-01-31T10:45:00Z,ajar,state,door
`

func TestExportsOfInfluxDBAndGrafana(t *testing.T) {
	const at = "2024-01-31T10:45:00Z"
	const pair = "cpu instance=web1:9100 job=node 1.5; cpu instance=web2:9100 job=node 2"
	const pivot = "#group,false,false,false,true,true,false,false,false\n#datatype,string,long,dateTime:RFC3339,string,string,double,long,string\n" +
		",result,table,_time,_measurement,host,idle,cores,note\n,,0," + at + ",cpu,a,1.5,4,x\n"
	for name, c := range map[string]struct{ table, want string }{
		"annotated":                  {fluxExport, "mem_used host=a 15.432; mem_used host=101 1706697900500 7; door_open 1; door_note 12"},
		"without annotations":        {",result,table,_time,_value,_field,_measurement,n\n,_result,0," + at + ",1,f,m,7\n\n,result,table,_time,_value,_field\n,_result,1," + at + ",2,g\n", "m_f n=7 1; g 2"},
		"pivoted":                    {pivot, "cpu_idle host=a 1.5; cpu_cores host=a 4"},
		"ended by an error":          {pivot + "\n#datatype,string,long\n,error,reference\n,out of memory,897\n", `malformed row: InfluxDB ended the export with the error "out of memory"; cpu_idle host=a 1.5; cpu_cores host=a 4`},
		"without times":              {"#datatype,string,long,double\n,result,table,_value\n,,0,1\n", "line 3: the columns cannot be detected: InfluxDB's table has no column _time"},
		"for influx write":           {"#datatype measurement,double,dateTime\nm,v,time\ncpu,1," + at, "line 3: the columns cannot be detected: the annotations are those for influx write, and not of an export"},
		"only labels":                {`"Time","{instance=""web1:9100"", job=""node""}","{instance=""web2:9100"", job=""node""}"` + "\n" + at + ",1.5,2\n", pair},
		"undoubled quotes":           {`"Time","{instance="web1:9100", job="node"}","{instance="web2:9100", job="node"}"` + "\n" + at + ",1.5,2\n", pair},
		"names":                      {"sep=,\n" + `"Time","a:b{x=""1,2:3""}","{__name__=""up"", x=""y""}","cpu.mean {host: a, n: 1}"` + "\n" + at + ",1,2,3\n" + at + ",undefined,,\n", "a:b x=1,2:3 1; up x=y 2; cpu_mean host=a n=1 3"},
		"units":                      {"Time,a,b,c,d\n" + at + ",12.5%,1.5 GiB,$1200.5,5xx\n", "a d=5xx 12.5; b d=5xx 1.610612736e+09; c d=5xx 1200.5"},
		"multiples":                  {"Time,a\n" + at + ",900 ms\n" + at + ",1.5 mins\n" + at + ",0\n", "a 0.9; a 90; a 0"},
		"a foreign unit":             {"Time,a,b\n" + at + ",1.5 mg/l,12 Main St\n", "a b=12 Main St 1.5"},
		"a series in a foreign unit": {"Time,a{b=c},d\n" + at + ",12 mm,1\n", "a b=c 12; d 1"},
		"a series of words":          {"Time,a{b=c},d\n" + at + ",Up,1\n", `the columns cannot be detected: column 2 is a series, but "Up" is no number`},
		"a comma without quotes":     {"Time,a\n" + at + ",$5\n" + at + ",$1,200\n" + at + ",$7,note\n" + strings.Repeat(at+",\n", 2), "malformed row: it has 3 columns and other rows 2: a number with a comma needs quotes; a 5; a 7"},
		"two currencies":             {"Time,a\n" + at + ",$5\n" + at + ",€5\n", `column 2: a column has values in different units: "$5" in line 2 and "€5" in line 3`},
		"a missing unit":             {"Time,a\n" + at + ",5\n" + at + ",5 ms\n", `column 2: a column has values in different units: "5 ms" in line 3 and "5" in line 2`},
		"foreign multiples":          {"Time,a\n" + at + ",900 m\n" + at + ",1.2 km\n", `column 2: a column has values in different units: "900 m" in line 2 and "1.2 km" in line 3`},
		"a unit a metric":            {"Series,Time,Value\na," + at + ",5%\nb," + at + ",2 kB\nb," + at + ",2 s\n", `malformed row: column 3: "2 s" has the unit "s", and other values have the unit "B"; a 5; b 2000`},
	} {
		short := strings.NewReplacer(`{__name__="`, "", `", `, " ", `="`, "=", `"} 1706697900000`, "", `"}`, "", "\n", "; ")
		got := read(t, c.table, Hints{Metric: "cpu"})
		lines := strings.Split(strings.TrimSpace(got), "\n")
		for i, line := range lines {
			if strings.HasPrefix(line, "{") {
				lines[i] = short.Replace(line)
			}
		}
		if text := strings.Join(lines, "; "); text != c.want {
			t.Errorf("%s\n got %s\nwant %s", name, text, c.want)
		}
		if g, err := Survey(strings.NewReader(c.table), Hints{Metric: "cpu"}); err == nil && !g.Annotated {
			if again := decode(t, FormatText(g.Columns), c.table, g.Options); again != got {
				t.Errorf("%s, said by the format %s: %s", name, FormatText(g.Columns), again)
			}
		}
	}
}

func TestQuantities(t *testing.T) {
	o := Options{Units: true, Decimal: '.'}
	for cell, want := range map[string]string{
		"12.5 %": "12.5%", "-$1,200.50": "-1200.5$", "$-3": "-3$", "($7)": "-7$", "$1.2B": "1200000000$", "5\u00a0€": "5€", "EUR 5": "5EUR", "R$5": "5R$",
		"1.1 K": "1100", "2 Mil": "2000000", "1.2 B": "1.2B", "1 KiB/s": "1024B/s", "3 Mb/s": "3000000b/s", "120ms": "0.12s", "7 µs": "0.000007s",
		"-3 °C": "-3°C", "1.5K req/s": "1500req/s", "2 kWh": "2000Wh", "5 mV": "0.005V",
		"5m": "-", "10G": "-", "3rd": "-", "web1": "-", "(5)": "-5", "3.5-": "-3.5", "-3-": "-", "$": "-", "$5x": "-", "1 h 5 min": "-",
	} {
		got := "-"
		if v, unit, ok := o.value(Column{}, []byte(cell)); ok {
			got = float(v) + unit
		}
		if got != want {
			t.Errorf("%q: %s, want %s", cell, got, want)
		}
	}
	if v, _, _ := o.value(Column{Name: "cpu_temp"}, []byte("300 K")); v != 300 {
		t.Errorf("300 kelvin are %v", v)
	}
}

func FuzzExports(f *testing.F) {
	f.Add(fluxExport)
	f.Add("name,tags,time,v,w\ncpu,\"a=b\\,c,d=e\",1700000000,1,x\ncpu,,1700000000,1,x\n")
	f.Add("title\ntime,a\n1700000000,\"1\n1700000001,2\"\n1700000002,3,4\n")
	f.Add("Time,\"a{b=\"c\"}\",d\n2024-01-31 10:45:00,1.5 GiB,($5)\n")
	f.Fuzz(func(t *testing.T, table string) {
		decodeWith(table, Options{Annotated: true})
		g, err := Survey(strings.NewReader(table), Hints{})
		if err != nil {
			return
		}
		decodeWith(table, g.Options)
		for i := range g.Columns {
			g.Meaning(i)
		}
		if _, err := ParseFormat(FormatText(g.Columns)); err != nil && !g.Annotated {
			t.Errorf("the format cannot be read again: %v", err)
		}
	})
}
