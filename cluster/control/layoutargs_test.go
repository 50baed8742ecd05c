package control

import (
	"testing"

	"github.com/valyala/fasthttp"
)

func TestAMistypedListOfLabelsIsRefused(t *testing.T) {
	for by, valid := range map[string]bool{
		"job,instance": true, "service.name": true,
		"job instance": false, "job;instance": false, "(job,instance)": false, "'job,instance'": false, "job, instance": false, "job,": false,
	} {
		var args fasthttp.Args
		args.Parse("tenant=shop&layout=split")
		args.Set("by", by)
		if _, err := readLayout(&args); (err == nil) != valid {
			t.Errorf("by=%s: %v", by, err)
		}
	}
}
