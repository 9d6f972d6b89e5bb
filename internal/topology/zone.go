package topology

import "regexp"

// ZoneSyntax describes the names that IsZoneName accepts, for error messages.
const ZoneSyntax = "1 to 63 letters, digits, dots, hyphens and underscores, such as us-east-1a"

// IsZoneName reports whether name can name an availability zone. It accepts the values of a Kubernetes label. A name is
// unique only within its region.
func IsZoneName(name string) bool {
	return regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`).MatchString(name)
}
