package human

import (
	"fmt"
	"strings"
	"time"
)

// FlagDuration formats a duration as the value of a flag: 5m rather than 5m0s.
func FlagDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// Span formats a duration for people: 40 s, 47 min, 3 h 12 min, 2 days.
func Span(d time.Duration) string {
	switch minutes := int(d / time.Minute); {
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(max(d, 0)/time.Second))
	case minutes < 60:
		return fmt.Sprintf("%d min", minutes)
	case minutes < 48*60:
		return fmt.Sprintf("%d h %d min", minutes/60, minutes%60)
	default:
		return fmt.Sprintf("%d days", minutes/60/24)
	}
}
