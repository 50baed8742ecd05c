package topics

import (
	"cmp"
	"errors"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/redisdb"
)

const (
	pageDefault = 100
	pageMax     = 1000
)

type settings struct {
	MaxLength     int64  `json:"max_length,omitempty"`
	MaxAge        string `json:"max_age,omitempty"`
	DropAcked     bool   `json:"drop_acked,omitempty"`
	AckTimeout    string `json:"ack_timeout"`
	MaxPending    int64  `json:"max_pending,omitempty"`
	MaxDeliveries int64  `json:"max_deliveries,omitempty"`
	DeadLetter    string `json:"dead_letter,omitempty"`
}

func showSettings(s redisdb.TopicSettings) *settings {
	return &settings{s.MaxLength, formatMillis(s.MaxAge), s.DropAcked, formatMillis(s.AckTimeout), s.MaxPending, s.MaxDeliveries, s.DeadLetter}
}

func (s settings) complete(topic string) (redisdb.TopicSettings, error) {
	out := redisdb.TopicSettings{MaxLength: s.MaxLength, DropAcked: s.DropAcked, MaxPending: s.MaxPending, MaxDeliveries: s.MaxDeliveries}
	if s.MaxDeliveries > 0 {
		out.DeadLetter = cmp.Or(s.DeadLetter, topic+".dead")
	}
	var ageErr, timeoutErr error
	out.MaxAge, ageErr = parseMillis("max_age", s.MaxAge, redisdb.TopicSettingMax)
	out.AckTimeout, timeoutErr = parseMillis("ack_timeout", s.AckTimeout, redisdb.TopicSettingMax)
	switch {
	case min(s.MaxLength, s.MaxPending, s.MaxDeliveries) < 0 || max(s.MaxLength, s.MaxPending, s.MaxDeliveries) > redisdb.TopicSettingMax:
		return out, api.BadRequest("max_length, max_pending and max_deliveries expect 1 to %d, or 0 for no limit",
			int64(redisdb.TopicSettingMax))
	case s.AckTimeout == "":
		out.AckTimeout = redisdb.DefaultTopicSettings().AckTimeout
	case out.AckTimeout == 0 && timeoutErr == nil:
		return out, api.BadRequest("ack_timeout is %s: use 1ms or more", s.AckTimeout)
	}
	switch {
	case s.DeadLetter != "" && s.MaxDeliveries == 0:
		return out, api.BadRequest("dead_letter needs max_deliveries")
	case out.DeadLetter == topic:
		return out, api.BadRequest("dead_letter is the topic itself: name another one")
	}
	return out, cmp.Or(ageErr, timeoutErr, checkName("dead_letter topic", out.DeadLetter))
}

type topicAnswer struct {
	Name string `json:"name"`
	// Settings is nil for a stream that Redis clients made and nobody has configured.
	Settings  *settings     `json:"settings"`
	Length    int64         `json:"length"`
	Bytes     int64         `json:"bytes"`
	Published int64         `json:"published"`
	First     string        `json:"first,omitempty"`
	Last      string        `json:"last"`
	Groups    []groupAnswer `json:"groups"`
	// DeadLetters is the length of the topic for dead letters.
	DeadLetters int64 `json:"dead_letters,omitempty"`
}

type groupAnswer struct {
	Name          string           `json:"name"`
	LastDelivered string           `json:"last_delivered"`
	Lag           int              `json:"lag"`
	Pending       int              `json:"pending"`
	OldestAge     float64          `json:"oldest_age_seconds,omitempty"`
	Missed        int64            `json:"missed,omitempty"`
	MissedSince   time.Time        `json:"missed_since,omitzero"`
	Consumers     []consumerAnswer `json:"consumers,omitempty"`
	Oldest        []pendingAnswer  `json:"oldest_pending,omitempty"`
}

type consumerAnswer struct {
	Name    string    `json:"name"`
	Pending int       `json:"pending"`
	Seen    time.Time `json:"seen"`
}

type pendingAnswer struct {
	ID         string    `json:"id"`
	Consumer   string    `json:"consumer"`
	Deliveries int64     `json:"deliveries"`
	Due        time.Time `json:"due"`
}

func showTopic(name string, info redisdb.TopicInfo, since time.Time) topicAnswer {
	out := topicAnswer{Name: name, Length: info.Length, Bytes: info.Bytes, Published: info.Published, Last: info.Last.String(), Groups: []groupAnswer{}}
	out.DeadLetters = info.DeadLetters
	if info.Configured {
		out.Settings = showSettings(info.Settings)
	}
	if info.Length > 0 {
		out.First = info.First.String()
	}
	for _, g := range info.Groups {
		out.Groups = append(out.Groups, showGroup(g, since))
	}
	return out
}

func showGroup(g redisdb.GroupInfo, since time.Time) groupAnswer {
	out := groupAnswer{Name: g.Name, LastDelivered: g.LastDelivered.String(), Lag: g.Lag, Pending: g.Pending, Missed: g.Missed}
	out.MissedSince = since
	out.OldestAge = float64(g.OldestAge) / 1000
	for _, c := range g.Consumers {
		out.Consumers = append(out.Consumers, consumerAnswer{c.Name, c.Pending, time.UnixMilli(c.Seen).UTC()})
	}
	for _, p := range g.Oldest {
		out.Oldest = append(out.Oldest, pendingAnswer{p.ID.String(), p.Consumer, p.Deliveries, time.UnixMilli(p.Due).UTC()})
	}
	return out
}

func (h *Handler) list(r *request) error {
	limit, err := r.count("limit", pageDefault, pageMax)
	if err != nil {
		return err
	}
	topics, next, err := h.broker.List(h.life, r.parameter("prefix"), string(strict.After(r.QueryArgs().Peek("after"))), limit)
	if err != nil {
		return err
	}
	since, err := h.broker.CountsSince(h.life)
	if err != nil {
		return err
	}
	page := struct {
		Topics []topicAnswer `json:"topics"`
		Next   string        `json:"next,omitempty"`
	}{[]topicAnswer{}, strict.Next([]byte(next))}
	for _, t := range topics {
		page.Topics = append(page.Topics, showTopic(t.Name, t.TopicInfo, since))
	}
	return r.answer(fasthttp.StatusOK, page)
}

func (h *Handler) describe(r *request) error {
	info, err := withTopic(h, r, redisdb.Topic.Describe)
	if err != nil {
		return err
	}
	since, err := h.broker.CountsSince(h.life)
	if err != nil {
		return err
	}
	return r.answer(fasthttp.StatusOK, showTopic(r.topic, info, since))
}

func (h *Handler) configure(r *request) error {
	var given *settings
	if err := h.decode(r, jsonBytesMax, &given); err != nil {
		return err
	}
	wanted, err := cmp.Or(given, &settings{}).complete(r.topic)
	if err != nil {
		return err
	}
	created, err := withTopic(h, r, func(t redisdb.Topic) (bool, error) {
		if given == nil { // a request without a body only makes sure that the topic exists
			if present, err := t.Settings(); err == nil {
				wanted = present
			}
		}
		return t.Configure(wanted)
	})
	if err != nil {
		return err
	}
	return r.answer(createdOrOK(created), showSettings(wanted))
}

func (h *Handler) delete(r *request) error { return h.remove(r, redisdb.Topic.Delete) }

func (h *Handler) deleteGroup(r *request) error {
	return h.remove(r, func(t redisdb.Topic) error { return t.DeleteGroup(r.group) })
}

// remove succeeds too if there is nothing to remove, so that a client can retry.
func (h *Handler) remove(r *request, remove func(redisdb.Topic) error) error {
	err := h.broker.Do(h.life, r.topic, remove)
	if err != nil && !errors.Is(err, redisdb.ErrNoTopic) && !errors.Is(err, redisdb.ErrNoGroup) {
		return err
	}
	r.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

func (h *Handler) describeGroup(r *request) error {
	limit, err := r.count("limit", pageDefault, pageMax)
	if err != nil {
		return err
	}
	info, err := withTopic(h, r, func(t redisdb.Topic) (redisdb.GroupInfo, error) { return t.DescribeGroup(r.group, limit) })
	if err != nil {
		return err
	}
	since, err := h.broker.CountsSince(h.life)
	if err != nil {
		return err
	}
	return r.answer(fasthttp.StatusOK, showGroup(info, since))
}

func (h *Handler) createGroup(r *request) error {
	var given struct {
		After string `json:"after"`
	}
	if err := h.decode(r, jsonBytesMax, &given); err != nil {
		return err
	}
	after, err := parsePlace("after", cmp.Or(given.After, r.parameter("after")))
	if err != nil {
		return err
	}
	created, err := withTopic(h, r, func(t redisdb.Topic) (bool, error) { return t.CreateGroup(r.group, after) })
	if err != nil {
		return err
	}
	return r.answer(createdOrOK(created), map[string]bool{"created": created})
}

// withTopic returns the result of a call on the request's topic.
func withTopic[T any](h *Handler, r *request, do func(redisdb.Topic) (T, error)) (result T, err error) {
	err = h.broker.Do(h.life, r.topic, func(t redisdb.Topic) (err error) {
		result, err = do(t)
		return err
	})
	return result, err
}
