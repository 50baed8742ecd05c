package config

import (
	"fmt"
	"slices"

	"github.com/varve-db/varve/ingest/scrape"
)

// CheckScraping reads the files that jobs and sets of Alertmanagers name. It returns
// what cannot work, and what looks like a mistake but may be intended.
func (c Config) CheckScraping() (faults, doubts []Omission) {
	for _, f := range c.Scrape.Jobs.Check() {
		o := c.place(Omission{Job: true, Name: f.Job})
		if f.Job == "" {
			o = c.place(Omission{Name: alertmanagersName(f.Set)})
		}
		o.Reason = f.Text
		o.FailsCheck = f.Ignored
		switch {
		case !f.Doubt:
			faults = append(faults, o)
		case !slices.ContainsFunc(c.Omitted(), o.sameOwner): // the discovery that is left out may have targets
			doubts = append(doubts, o)
		}
	}
	return faults, doubts
}

// FailedJob returns a failure of the running scraper with the place of its job.
func (c Config) FailedJob(f scrape.Failure) Omission {
	o := c.place(Omission{Job: true, Name: f.Job})
	o.Reason = f.Text
	return o
}

// place adds the file and line of a job or a set of Alertmanagers.
func (c Config) place(o Omission) Omission {
	places := c.Scrape.places.all()
	if i := slices.IndexFunc(places, o.sameOwner); i >= 0 {
		return places[i]
	}
	o.File = c.File
	return o
}

func (o Omission) sameOwner(other Omission) bool { return o.Job == other.Job && o.Name == other.Name }

func alertmanagersName(set int) string { return fmt.Sprintf("alerting.alertmanagers[%d]", set) }
