package config

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// Region says with which other regions a node or its cluster exchanges samples and keys. Without Name
// it exchanges none.
type Region struct {
	Name       string
	Peers      Names // name=host[:port]
	Listen     string
	SecretFile string
	CertFile   string
	KeyFile    string
	CAFile     string
	Tenants    Residency
	Label      string // empty: none is added
	Alerts     string
}

// The values of region.alerts.
const (
	AlertsOwn = "own"
	AlertsAll = "all"
)

const (
	regionPort = "7482"
	// regionPeersMax makes five regions in all.
	regionPeersMax = 4
)

var regionName = regexp.MustCompile(`^[a-z0-9-]{1,32}$`)

const regionNameRule = "use 1 to 32 small letters, digits and hyphens"

func (r *Region) settings() []Setting {
	return []Setting{
		{Name: "region.name", Default: "", value: textValue{&r.Name},
			Help: "Name of this region, the same on all its nodes: lowercase letters, digits and hyphens. Empty: there are no regions."},
		{Name: "region.peers", Default: "", Live: true, value: &r.Peers,
			Help: "Other regions as name=host[:port], separated by commas. Repeat a name for more addresses. This region's own name is ignored."},
		{Name: "region.listen", Default: ":" + regionPort, value: textValue{&r.Listen},
			Help: "TCP address for the other regions. Without a secret or certificates only a loopback address works."},
		{Name: "region.secret-file", Default: "", value: textValue{&r.SecretFile},
			Help: "File with a secret of at least 16 bytes, the same in all regions. Do not reuse the cluster's secret."},
		{Name: "region.cert-file", Default: "", value: textValue{&r.CertFile},
			Help: "Certificate with region.name as a DNS name, in place of a secret; with region.key-file and region.ca-file."},
		{Name: "region.key-file", Default: "", Help: "Private key of region.cert-file.", value: textValue{&r.KeyFile}},
		{Name: "region.ca-file", Default: "", Help: "CA that signs the certificates of all regions.", value: textValue{&r.CAFile}},
		{Name: "region.tenants", Default: "default: *", Live: true, value: &r.Tenants,
			Help: "Which regions have a tenant's samples, such as team-a: eu, us. Lines or semicolons separate the tenants. " +
				"default is the tenant of requests that name none, and * stands for all other tenants or for all regions."},
		{Name: "region.label", Default: "region", value: textValue{&r.Label},
			Help: "Label that is set to region.name on scraped series and series of HA pairs, if they lack it. Empty: none."},
		{Name: "region.alerts", Default: AlertsOwn, value: choiceValue{&r.Alerts, []string{AlertsOwn, AlertsAll}},
			Help: "With own, an alert whose region.label names a peer is not sent while that peer runs the same rule."},
	}
}

func (r *Region) validate(all *Config) error {
	if r.Name == "" {
		return check(r.Peers == "", "region.peers needs region.name")
	}
	errs := []error{
		check(regionName.MatchString(r.Name), "region.name is %q: %s", r.Name, regionNameRule),
		checkAddress("region.listen", r.Listen),
		check((r.CertFile == "") == (r.KeyFile == "") && (r.CertFile == "") == (r.CAFile == ""),
			"region.cert-file, region.key-file and region.ca-file belong together"),
		check(r.SecretFile == "" || r.CertFile == "", "region.secret-file and region.cert-file exclude each other"),
		check(all.Storage.Sync.Interval == 0, "storage.sync is %s: regions send only what is on disk, use fsync",
			syncValue{&all.Storage.Sync}),
		check(r.Label != series.MetricName, "region.label cannot be __name__"),
	}
	for _, entry := range r.Peers.List() {
		name, address, _ := strings.Cut(entry, "=")
		host, _, err := net.SplitHostPort(withRegionPort(address))
		if err != nil || host == "" || strings.Contains(address, "/") || checkAddress("", withRegionPort(address)) != nil {
			errs = append(errs, fmt.Errorf("region.peers has %q: write name=host or name=host:port", entry))
		} else {
			errs = append(errs, check(regionName.MatchString(name), "region.peers has the name %q: %s", name, regionNameRule))
		}
	}
	peers := len(r.Addresses())
	errs = append(errs, check(peers <= regionPeersMax, "region.peers names %d other regions: the limit is %d", peers, regionPeersMax))
	return errors.Join(errs...)
}

// Addresses returns the addresses of the other regions by name, with ports.
func (r Region) Addresses() map[string][]string {
	all := map[string][]string{}
	for _, entry := range r.Peers.List() {
		if name, address, _ := strings.Cut(entry, "="); name != r.Name {
			all[name] = append(all[name], withRegionPort(address))
		}
	}
	return all
}

func withRegionPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return net.JoinHostPort(strings.Trim(address, "[]"), regionPort)
	}
	return address
}

// Residency says which regions have the samples of which tenants: "default: *; team-a: eu,us". A file
// may have it as a mapping.
type Residency string

// Everyone stands for all tenants without a line of their own, or for all regions.
const Everyone = "*"

// residencyDefault is how a Residency names tenant.Default.
const residencyDefault = "default"

// Set takes entries with semicolons or line ends between them.
func (r *Residency) Set(text string) error {
	var entries, named []string
	for entry := range strings.FieldsFuncSeq(text, func(c rune) bool { return c == ';' || c == '\n' }) {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		name, list, found := strings.Cut(entry, ":")
		if name = strings.TrimSpace(name); name == tenant.Default {
			name = residencyDefault
		}
		regions := slices.Compact(slices.Sorted(slices.Values(Names(list).List())))
		switch err := tenant.CheckName(name); {
		case !found || len(regions) == 0:
			return fmt.Errorf("%q names no region: write it as team-a: eu, us", entry)
		case err != nil:
			return err
		case slices.Contains(named, name):
			return fmt.Errorf("the tenant %s is named twice", name)
		}
		if i := slices.IndexFunc(regions, func(s string) bool { return s != Everyone && !regionName.MatchString(s) }); i >= 0 {
			return fmt.Errorf("%q is no name of a region: %s", regions[i], regionNameRule)
		}
		named = append(named, name)
		entries = append(entries, name+": "+strings.Join(regions, ","))
	}
	slices.Sort(entries)
	*r = Residency(strings.Join(entries, "; "))
	return nil
}

// String returns what Set takes.
func (r *Residency) String() string { return string(*r) }

// Type names the notation.
func (*Residency) Type() string { return "tenants with regions" }

// Holders parses the setting.
func (r Residency) Holders() Holders {
	all := Holders{}
	for entry := range strings.SplitSeq(string(r), "; ") {
		if name, list, found := strings.Cut(entry, ": "); found {
			if name == residencyDefault {
				name = tenant.Default
			}
			all[name] = Names(list).List()
		}
	}
	return all
}

// Holders has the regions of each tenant, by its name. Both may be Everyone.
type Holders map[string][]string
