package catchup

import (
	"context"
	"reflect"
)

// A shard's timetable has the schedules on which its rule groups have written a tenant's results. A schedule is stored
// before its first result, and that needs no other shard. Each copy begins by adding all timetables to the pedigree.
func timetableKey(tenant string) []byte { return rowKey(kindMark, "\x01"+tenant) }

// Records stores a schedule in this shard's timetable. No result on that schedule may be written before it returns nil.
func (s *Service) Records(ctx context.Context, tenant string, one Schedule) error {
	grown, err := s.extendTimetable(tenant, one)
	if grown && err == nil { // A copy may be under way, and this shard may end before the next one.
		ctx, cancel := context.WithTimeout(ctx, pause/2)
		defer cancel()
		q := Question{Op: opRuns, Tenants: []string{tenant}, Schedules: []Schedule{one}}
		_, _ = s.askFirst(ctx, q) // Else keepSchedules fetches it.
	}
	return err
}

func (s *Service) extendTimetable(tenant string, one Schedule) (grown bool, err error) {
	defer hold(s.marking)()
	before, err := s.timetable(tenant)
	facts := before.with(running([]Schedule{one}, beginning))
	if err != nil || reflect.DeepEqual(facts, before) {
		return false, err
	}
	return true, writeRow(s.o.Rows, timetableKey(tenant), pedigreeRow{Facts: facts})
}

func (s *Service) timetable(tenant string) (pedigree, error) {
	row, err := readRow[pedigreeRow](s.o.Rows, timetableKey(tenant))
	if row == nil {
		return nil, err
	}
	return row.Facts, nil
}
