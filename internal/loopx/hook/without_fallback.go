package hook

import "github.com/loopx-project/loopx-migrate/internal/store/driver"

// WithoutFallback returns the stores that [User.WithFallback] was given, which never use the hook's login.
func WithoutFallback(stores driver.Drivers) driver.Drivers {
	if f, is := stores.(*fallbackStores); is {
		return WithoutFallback(f.Drivers)
	}
	return stores
}
