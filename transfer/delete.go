package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/connect"
)

// deletionBytesMax bounds the selectors of one request. Each request rewrites its partitions, so a request takes many.
const deletionBytesMax = 256 << 10

// deletionSelectorsMax is how many selectors the server accepts in one request.
const deletionSelectorsMax = 1000

// errPending means that a shard or region deletes later. A shard then also deletes what it has received meanwhile.
var errPending = errors.New("a shard or region has yet to delete the old samples: wait until /api/v1/admin/deletions says done")

// closedError means that the caller may not ask a question, as when it is held to some labels.
type closedError struct{ error }

// refusalError is a response with another status than success.
type refusalError struct {
	error
	status int
}

func hasStatus(err error, status int) bool {
	refusal, ok := errors.AsType[refusalError](err)
	return ok && refusal.status == status
}

// route returns the address of a path below /api/v1.
func (t *Target) route(path string) string { return strings.TrimSuffix(t.URL, "/") + "/api/v1/" + path }

// deletionForms returns the requests that delete some selectors in a range.
func deletionForms(selectors []string, times reach) (all []url.Values) {
	size := 0
	for _, selector := range selectors {
		size += len(selector)
		if all == nil || size > deletionBytesMax || len(all[len(all)-1]["match[]"]) == deletionSelectorsMax {
			form := url.Values{}
			setTime(form, "start", times.min)
			setTime(form, "end", times.max)
			all = append(all, form)
			size = len(selector)
		}
		all[len(all)-1].Add("match[]", selector)
	}
	return all
}

// checkSamplesKept notes a refusal if only windows are left of some selected samples. The headers of an export tell that.
func (c *corrector) checkSamplesKept(ctx context.Context, selector []*labels.Matcher, times reach) error {
	t := c.server
	reply, err := export(ctx, t.HTTP, strings.TrimSuffix(t.URL, "/"), nil, exportForm([][]*labels.Matcher{selector}, times.min, times.max))
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if gone := reply.Header.Get(headerGone); gone != "" {
		why := fmt.Errorf("%w: only downsampled windows are left of %s", ErrIncomplete, gone)
		last := gone[strings.LastIndexByte(gone, '.')+1:]
		end, err := time.Parse(time.DateOnly, last)
		if err != nil {
			end, err = time.Parse("2006-01-02T15:04Z", last)
		}
		if err != nil {
			return fmt.Errorf("%w: choose a later --start", why)
		}
		c.edges.refuse(c.edges.afterWindows(c.edges.clearOf(end.UnixMilli())), why)
	}
	return nil
}

// deletionPreview is what a deletion would remove, and the disk on which it would do so.
type deletionPreview struct {
	samples  int // on the disks
	times    reach
	space    diskSpace
	archived archivedDays
}

// previewAnswer is the response of deletions/preview.
type previewAnswer struct {
	Warnings []string
	Data     struct {
		Series, Samples  int
		FirstSeries      []labels.Labels
		MinTime, MaxTime int64
		ArchivedBefore   *int64
		Archive          archivedDays
		Disk             *diskSpace
	}
}

// previewLocal spares the server the downloads for a count of archived samples.
func (t *Target) previewLocal(ctx context.Context, form url.Values) (answer previewAnswer, err error) {
	form.Set("count", "local")
	_, err = t.administer(ctx, "deletions/preview", form, &answer)
	return answer, err
}

// previewDeletion fails if the client may not delete.
func (t *Target) previewDeletion(ctx context.Context, selectors []string, times reach) (deletionPreview, error) {
	found := deletionPreview{times: nowhere, space: plenty}
	for _, form := range deletionForms(selectors, times) {
		answer, err := t.previewLocal(ctx, form)
		if err != nil {
			return found, fmt.Errorf("preview the deletion: %w", err)
		}
		if days, end := answer.Data.Archive, answer.Data.ArchivedBefore; end != nil {
			days.before = *end
			if err := days.check(); err != nil {
				return found, err
			}
			if days.Days > found.archived.Days { // The days of all forms have the same start.
				found.archived = days
			}
			found.times = found.times.hull(days.within(times))
		}
		if d := answer.Data; d.Samples > 0 {
			found.samples += d.Samples
			found.times = found.times.hull(reach{max(d.MinTime, times.min), min(d.MaxTime, times.max)})
		}
		if d := answer.Data.Disk; d != nil && d.forWrites() < found.space.forWrites() {
			found.space = *d
		}
	}
	return found, nil
}

// deleteSamples returns how many samples it has deleted from the disks. It notes the warnings of the server.
func (c *corrector) deleteSamples(ctx context.Context, selectors []string, times reach) (samples int, err error) {
	defer c.show("")
	forms := deletionForms(selectors, times)
	var pending error
	for i, form := range forms {
		c.show(fmt.Sprintf("deleting, request %d of %d", i+1, len(forms)))
		n, err := c.deleteForm(ctx, form)
		if errors.Is(err, errPending) {
			pending = err
		} else if err != nil {
			return samples, fmt.Errorf("delete the old samples: %w", err)
		}
		samples += n
	}
	return samples, pending
}

func (c *corrector) deleteForm(ctx context.Context, form url.Values) (samples int, _ error) {
	header, err := c.server.administer(ctx, "tsdb/delete_series", form, nil)
	if hasStatus(err, http.StatusConflict) && c.archived.Days > 0 {
		return c.deleteArchived(ctx, form)
	}
	samples, _ = strconv.Atoi(header.Get("Varve-Deleted-Samples")) // absent: none
	c.warn(header.Get("Varve-Warning"))
	return samples, err
}

// warn notes each warning once.
func (c *corrector) warn(warnings ...string) {
	for _, warning := range warnings {
		if warning != "" && !slices.Contains(c.warnings, warning) {
			c.warnings = append(c.warnings, warning)
		}
	}
}

// administer posts a form to the admin API, and waits as long as the server works. Answer may be nil.
func (t *Target) administer(ctx context.Context, path string, form url.Values, answer any) (http.Header, error) {
	reply, err := connect.PostForm(ctx, t.HTTP, t.route("admin/"+path), nil, form)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	if reply.StatusCode/100 != 2 {
		return nil, refusalError{statusError(reply), reply.StatusCode}
	}
	if reply.StatusCode == http.StatusAccepted {
		return reply.Header, errPending
	}
	if answer != nil {
		err = json.NewDecoder(io.LimitReader(reply.Body, listBytesMax)).Decode(answer)
	}
	return reply.Header, err
}
