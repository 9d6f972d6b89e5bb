// Package optional resolves the methods that a released interface cannot require.
package optional

// Or returns v if it implements T, and fallback otherwise.
func Or[T any](v any, fallback T) T {
	if t, ok := v.(T); ok {
		return t
	}
	return fallback
}
