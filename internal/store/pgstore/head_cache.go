package pgstore

import (
	"bytes"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
)

// maxCachedHeadBytes bounds the states that are cached for one database.
const maxCachedHeadBytes = 2 * Capacity

// headCache holds the last state that was read or written for each Goal of a database. An entry is used only if the
// server finds its digest in the head row. Revision and seal would not do: a restored database issues the same
// revisions again, and an edit of the head changes neither.
type headCache struct {
	mu    sync.Mutex
	heads map[goalKey]cachedHead
	bytes int
}

type goalKey struct{ tenant, goal string }

type cachedHead struct {
	digest string // SHA-256 of the state as the server prints it, in hexadecimal; empty if nothing is cached
	state  authority.Canonical
}

// get returns a Goal's entry, whose state must not be modified.
func (c *headCache) get(key goalKey) cachedHead {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heads[key]
}

// put stores a copy of a state. If the cache is full, it evicts arbitrary other Goals.
func (c *headCache) put(key goalKey, digest string, state authority.Canonical) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(key)
	for other := range c.heads {
		if c.bytes+len(state) <= maxCachedHeadBytes {
			break
		}
		c.remove(other)
	}
	if c.heads == nil {
		c.heads = map[goalKey]cachedHead{}
	}
	c.heads[key] = cachedHead{digest, bytes.Clone(state)}
	c.bytes += len(state)
}

func (c *headCache) remove(key goalKey) {
	c.bytes -= len(c.heads[key].state)
	delete(c.heads, key)
}

// digestSQL returns the SQL for the cachedHead.digest of a jsonb value.
func digestSQL(value string) string {
	return "encode(sha256(convert_to(" + value + "::text, 'UTF8')), 'hex')"
}

// cacheHit is what the server sends in place of a cached state. It is not JSON, so no head can be mistaken for it.
const cacheHit = "cached"

// queueHeadWithState queues a query of the head row. The server sends the state only if the SQL condition isNeeded
// holds, whose parameters begin at $4, and if it differs from the cached one. decodeHeadState completes the row.
func (s *session) queueHeadWithState(how lockClause, isNeeded string, args ...any) *headRow {
	cached := s.runner.heads.get(goalKey{s.tenant, s.goal})
	column := "CASE WHEN NOT (" + isNeeded + ") THEN NULL" +
		" WHEN $3 <> '' AND $3 = " + digestSQL("head") + " THEN '" + cacheHit + "' ELSE head::text END"
	h := s.queueHeadRow(column, string(how), append([]any{cached.digest}, args...)...)
	h.cached = cached.state
	return h
}

// decodeHeadState sets the projection of a row that queueHeadWithState has read.
func (s *session) decodeHeadState(h *headRow) (err error) {
	text, cached := h.text, h.cached
	h.text, h.cached = nil, nil // an audit keeps the row for a long time
	if string(text) == cacheHit {
		h.projection = bytes.Clone(cached)
		return nil
	}
	if h.projection, err = canonicalObject("authority_heads.head", sentenceHeadObject, text); err != nil {
		return err
	}
	s.runner.heads.put(goalKey{s.tenant, s.goal}, authority.DigestOf(text).String(), h.projection)
	return nil
}
