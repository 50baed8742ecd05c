package topics

import (
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/redisdb"
)

type ackRequest struct {
	IDs []string `json:"ids"`
}

func (a ackRequest) parse() ([]redisdb.MessageID, error) {
	if len(a.IDs) == 0 || len(a.IDs) > batchMax {
		return nil, api.BadRequest(`the request has %d ids: send 1 to %d, as {"ids":["..."]}`, len(a.IDs), batchMax)
	}
	ids := make([]redisdb.MessageID, len(a.IDs))
	for i, text := range a.IDs {
		id, err := parseID(text)
		if err != nil {
			return nil, err
		}
		ids[i] = id
	}
	return ids, nil
}

func parseID(text string) (redisdb.MessageID, error) {
	id, ok := redisdb.ParseMessageID(text)
	if !ok || !strings.Contains(text, "-") {
		return id, api.BadRequest("%.64q is not the id of a message", text)
	}
	return id, nil
}

func (h *Handler) ack(r *request) error {
	var given ackRequest
	if err := h.decode(r, jsonBytesMax, &given); err != nil {
		return err
	}
	ids, err := given.parse()
	if err != nil {
		return err
	}
	n, err := withTopic(h, r, func(t redisdb.Topic) (int, error) { return t.Ack(r.group, ids) })
	if err != nil {
		return err
	}
	h.acked.Add(float64(n))
	return r.answer(fasthttp.StatusOK, map[string]int{"acked": n})
}

func (h *Handler) nack(r *request) error {
	var given struct {
		ackRequest
		Delay string `json:"delay"`
	}
	if err := h.decode(r, jsonBytesMax, &given); err != nil {
		return err
	}
	ids, err := given.parse()
	if err != nil {
		return err
	}
	delay, err := parseMillis("delay", given.Delay, redisdb.TopicSettingMax)
	if err != nil {
		return err
	}
	n, err := withTopic(h, r, func(t redisdb.Topic) (int, error) { return t.Nack(r.group, ids, delay) })
	if err != nil {
		return err
	}
	return r.answer(fasthttp.StatusOK, map[string]int{"nacked": n})
}
