package screen

import (
	"io"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Offer is a command at the end of a screen.
type Offer struct {
	Need    string // what the user must do first, as a clause
	Purpose string // completes "To ..."; empty for the correction of a mistyped command
	Command string // quoted for a shell
	// Follows says that the command comes after the previous one. Otherwise it is an alternative to it.
	Follows bool
}

// Offers returns the lines that offer commands, each below its label. prose formats a label.
func Offers(offers []Offer, prose func(string) string) (lines []string) {
	for i, offer := range offers {
		isFurtherCorrection := i > 0 && offer.Purpose == "" && offers[i-1].Purpose == ""
		if !isFurtherCorrection {
			lines = append(lines, strings.Split(prose(human.Clean(offer.label(i == 0))), "\n")...)
		}
		lines = append(lines, "  "+offer.Command)
	}
	return lines
}

// FormatOffers is Offers for the stream to. Each line ends with a newline.
func FormatOffers(to io.Writer, offers []Offer) string {
	lines := Offers(offers, func(label string) string { return Prose(to, label) })
	return strings.Join(append(lines, ""), "\n")
}

func (o Offer) label(isFirst bool) string {
	isAlternative := !isFirst && !o.Follows
	switch {
	case o.Purpose == "":
		return "Try:"
	case o.Need != "" && isAlternative:
		return "Or " + o.Need + ". Then, to " + o.Purpose + ":"
	case o.Need != "":
		return strings.ToUpper(o.Need[:1]) + o.Need[1:] + ". Then, to " + o.Purpose + ":"
	case isAlternative:
		return "Or, to " + o.Purpose + ":"
	case isFirst:
		return "To " + o.Purpose + ":"
	}
	return "Then, to " + o.Purpose + ":"
}
