package kv

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/record"
)

func headerCondition(ctx *fasthttp.RequestCtx) (record.Condition, error) {
	// A list may come in several headers of the name.
	text := func(name string) string {
		return string(bytes.Join(ctx.Request.Header.PeekAll(name), []byte(", ")))
	}
	match, err := parseTags(fasthttp.HeaderIfMatch, text(fasthttp.HeaderIfMatch))
	if err != nil {
		return record.Condition{}, err
	}
	noneMatch, err := parseTags(fasthttp.HeaderIfNoneMatch, text(fasthttp.HeaderIfNoneMatch))
	return record.Condition{Match: match, NoneMatch: noneMatch}, err
}

// condition reads if_match and if_none_match. Null is the same as a field that is left out.
func (o operation) condition() (record.Condition, error) {
	match, err := fieldTags("if_match", o.IfMatch)
	if err != nil {
		return record.Condition{}, err
	}
	noneMatch, err := fieldTags("if_none_match", o.IfNoneMatch)
	return record.Condition{Match: match, NoneMatch: noneMatch}, err
}

func fieldTags(name string, text *string) (record.Tags, error) {
	if text == nil {
		return record.Tags{}, nil
	}
	tags, err := parseTags(name, *text)
	if err == nil && !tags.Set {
		err = api.BadRequest("%v", strict.EmptyCondition(name))
	}
	return tags, err
}

// parseTags reads *, or entity tags with commas between them. Empty text is no condition.
func parseTags(what, text string) (record.Tags, error) {
	text = strings.Trim(text, " \t")
	if text == "" {
		return record.Tags{}, nil
	}
	list := record.Tags{Set: true}
	if text == "*" {
		list.Any = true
		return list, nil
	}
	for {
		rest := strings.TrimPrefix(text, "W/")
		end := -1
		if strings.HasPrefix(rest, `"`) {
			end = strings.IndexByte(rest[1:], '"')
		}
		if end < 0 {
			return record.Tags{}, api.BadRequest("%s is neither * nor a list of entity tags in quotes: %q", what, clip(text))
		}
		list.List = append(list.List, api.OwnTag(rest[:end+2]))
		text = strings.TrimLeft(rest[end+2:], " \t")
		if text == "" {
			return list, nil
		}
		if text[0] != ',' {
			return record.Tags{}, api.BadRequest("%s has entity tags without a comma between them: %q", what, clip(text))
		}
		text = strings.TrimLeft(text[1:], " \t")
	}
}
