package registry

import (
	"bytes"
	"slices"
	"sync"
)

// recentlyParsed saves a command for all Goals from parsing the machine's registry again for each of them. It is
// looked up by the whole text, so every file is still read, and no result can be stale.
var recentlyParsed parseCache

const (
	cachedRegistries = 3
	// A smaller registry is parsed quickly, and those of many projects would displace the machine's.
	minCachedSize = 16 << 10
	maxCachedSize = 16 << 20
)

type parseCache struct {
	mu      sync.Mutex
	results []parseResult // newest first
}

type parseResult struct {
	text     []byte
	registry Registry
}

func (c *parseCache) find(text []byte) (Registry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, result := range c.results {
		if bytes.Equal(result.text, text) {
			return result.registry.clone(), true
		}
	}
	return Registry{}, false
}

func (c *parseCache) add(text []byte, r Registry) {
	if len(text) < minCachedSize || len(text) > maxCachedSize {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := c.results[:min(len(c.results), cachedRegistries-1)]
	c.results = slices.Insert(kept, 0, parseResult{bytes.Clone(text), r.clone()})
}

// clone returns a registry that can be edited independently. Edits replace values and never change their bytes.
func (r Registry) clone() Registry { return Registry{slices.Clone(r.fields), slices.Clone(r.goals)} }
