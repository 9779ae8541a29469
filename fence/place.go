package fence

import (
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
)

// checkPlace refuses the zero Place. Its paths are relative to the working directory, so a fence would stop nobody.
func checkPlace(place authority.Place) error {
	if place == (authority.Place{}) {
		return errors.New("fence needs a Place from authority.NewPlace")
	}
	return nil
}
