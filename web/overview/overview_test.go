package overview

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/retention"
)

func TestDiskOutlook(t *testing.T) {
	growing := func(perDay float64, days int) (sizes []float64) {
		for day := range retention.ForecastDays + 1 {
			sizes = append(sizes, 500+perDay*float64(min(day, days)))
		}
		return sizes
	}
	nan := math.NaN()
	for want, trend := range map[string]diskTrend{
		"unknown 0 A forecast needs one whole partition": {nil, nan, nan, 24 * time.Hour},
		"fills 0.25 At the rate of the last hours":       {nil, nan, 4000, 0},
		"fills 12.5 At the rate of the last days":        {growing(80, 90), 0, 500, 0},
		"fills 100 ": {growing(50, 10), 5, nan, 0},
		"levels the partitions off at about 1000 B.": {growing(50, 10), -5, nan, 0},
		"more than a year. Only samples are counted": {growing(1, 999), nan, nan, 0},
	} {
		d := Disk{Free: 1100, Reserve: 100}.foresee(trend)
		if got := fmt.Sprint(d.Outlook, " ", d.Days, " ", d.Text); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAFullDiskAdvisesRetentionOnlyIfItFreesEnough(t *testing.T) {
	for droppable, helps := range map[int64]bool{599: false, 600: true} {
		d := Disk{Free: 100, Reserve: 700, Droppable: droppable}.full()
		if d.RetentionHelps != helps || strings.Contains(d.Text, "retention.size") != helps || !strings.Contains(d.Text, "lacks 600 B") {
			t.Errorf("%+v", d)
		}
	}
}

func TestAFullDiskNamesWhatHoldsDroppedDays(t *testing.T) {
	for held, named := range map[int64]bool{599: false, 600: true} {
		d := Disk{Free: 100, Reserve: 700, Droppable: 5000, Held: held}.full()
		advised := d.RetentionHelps || strings.Contains(d.Text, "retention.size")
		if strings.Contains(d.Text, "export") != named || advised == named {
			t.Errorf("%+v", d)
		}
	}
}

func TestPresentGrowthTakesThePromiseBack(t *testing.T) {
	for want, c := range map[string]struct{ fallen, growth, days float64 }{
		"lasts false A year.":                      {fallen: math.NaN()},
		"lasts false A":                            {fallen: 4e6, growth: 1},
		"fills false The free space has fallen by": {fallen: 6e7},
		"unknown true The used space has lately":   {fallen: 1e7},
		"the disk is full in about 27 hours.":      {fallen: math.NaN(), growth: 1000},
		"fills false Weeks. The used space":        {growth: 1000, days: 20},
	} {
		d := Disk{Free: 1.1e8, Reserve: 1e7, Growth: c.growth, Days: c.days}.says("lasts", "A year.")
		if c.days > 0 {
			d = d.says("fills", "Weeks.")
		}
		d = d.heed(c.fallen)
		if got := fmt.Sprint(d.Outlook, " ", d.Early, " ", d.Text); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
