package cluster

import "testing"

func TestOnlyReleasesBeforeTheOldestAreTooOld(t *testing.T) {
	for tooOld, versions := range map[bool][]string{
		true: {"0.5.1-dev", "v0.6.0", "0.7.1-dev.20261201120000.g1d86785d", "v0.7.0-12-g1d86785d", "0.8.0", "v0.8.0-rc.1", "v0.8.0-dirty"},
		false: {
			"0.8.1-dev", "0.8.1-dev.20270101120000.ga91a246b.dirty", "v0.8.0-12-ga91a246b", "v0.8.1-0.20270101120000-a91a246b0000",
			"v0.9.0", "0.9.1-dev", "0.10.0", "0.80.0", "1.0.0", "10.7.0", "", "own-build",
		},
	} {
		for _, version := range versions {
			if got := (Node{Version: version, Level: Level}).IsTooOld(); got != tooOld {
				t.Errorf("%q is too old: %t", version, got)
			}
		}
	}
	if !(Node{Version: "development", Level: Level - 1}).IsTooOld() {
		t.Error("a lower level is not too old")
	}
}
