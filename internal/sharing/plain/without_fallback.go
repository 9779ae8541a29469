package plain

import "github.com/loopx-project/loopx-migrate/side"

// WithoutFallback returns the stores that [User.WithFallback] was given, which never use the hook's login.
func WithoutFallback(stores side.Drivers) side.Drivers {
	if f, is := stores.(*fallbackStores); is {
		return WithoutFallback(f.Drivers)
	}
	return stores
}
