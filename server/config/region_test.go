package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestRegionsThatCannotWork(t *testing.T) {
	for flags, want := range map[string]string{
		"--region.name=EU":                                         "small letters",
		"--region.peers=us=a":                                      "needs region.name",
		"--region.name=eu --region.peers=us.example":               "write name=host",
		"--region.name=eu --region.peers=us=http://a":              "write name=host",
		"--region.name=eu --region.peers=us=a:port":                "write name=host",
		"--region.name=eu --region.peers=U_S=a":                    "small letters",
		"--region.name=eu --region.peers=a=a,b=b,c=c,d=d,e=e,eu=f": "names 5 other regions",
		"--region.name=eu --storage.sync=interval:1s":              "use fsync",
		"--region.name=eu --region.cert-file=c":                    "belong together",
		"--region.tenants=team-a":                                  "names no region",
		"--region.tenants=default:eu;anonymous:us":                 "named twice",
		"--region.tenants=a:EU":                                    "no name of a region",
	} {
		if _, err := load("", nil, strings.Fields(flags)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", flags, err, want)
		}
	}
}

func TestRegionsInAFile(t *testing.T) {
	for _, tenants := range []string{`{default: eu, team-a: [us, eu], "*": "*"}`, "|\n    default: eu\n    team-a: eu, us\n    *: *"} {
		c, err := load("region:\n  name: eu\n  peers: [eu=self, us=b:1, us=a, 'ap=[::1]']\n  tenants: "+tenants+"\n", nil, "--config.file=varve.yml")
		if err != nil {
			t.Fatal(err)
		}
		r := c.Cluster.Region
		if got := fmt.Sprint(r.Addresses()); got != "map[ap:[[::1]:7482] us:[a:7482 b:1]]" {
			t.Errorf("got the addresses %s", got)
		}
		h := r.Tenants.Holders()
		if h.Allows("anonymous", "us") || h.Allows("team-a", "ap") || !h.Allows("team-a", "us") || !h.Allows("team-b", "ap") {
			t.Errorf("got the holders %v", h)
		}
	}
	if h := Defaults().Cluster.Region.Tenants.Holders(); !h.Allows("anonymous", "us") || h.Allows("team-a", "us") {
		t.Errorf("the default is %v", h)
	}
}
