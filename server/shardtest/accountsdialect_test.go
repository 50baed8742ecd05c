package shardtest

// dialectFrom is the first seed in which the rules of the lived-in world mean MetricsQL.
const dialectFrom = 850_001

// dialectRules have no results in PromQL: the window holds one sample, and the sum has no label to match.
const dialectRules = `
  - {record: 'world:dialect:delta', expr: 'sum(delta(sum(sum_over_time(sales[3h]))[1m:1m]))'}
  - {record: 'world:dialect:share', expr: 'round(1000 * sum(sum_over_time(sales[3h]) / sum(sum_over_time(sales[6h]))))'}
`

func (s *story) inDialect() bool { return s.seed >= dialectFrom && s.seed < archiveFrom }

// dialectStep deletes results of running rules. The backfill has to bring back those of the twin.
var dialectStep = storyMove{"repair a recording in MetricsQL", 1, inWorld(func(w *livedIn) {
	from := w.now()
	w.spend(4 * storyRound)
	to := w.now().Add(-storyRound)
	const results = `{__name__=~"world:dialect:.*"}`
	w.post(w.node(), deletionOf(results, from, to), "")
	w.varve(0, "rules", "backfill", "--start="+stamp(from), "--end="+stamp(to), w.file("dialect.yml", worldGroup+dialectRules))
	w.wantCount(results, 2)
})}
