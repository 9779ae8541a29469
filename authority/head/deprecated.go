package head

import "time"

// Deprecated: Use [Head.RaiseEpochs].
//
//go:fix inline
func (h *Head) PassOver(epochs map[string]int64, at time.Time) bool { return h.RaiseEpochs(epochs, at) }
