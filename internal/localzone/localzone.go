// Package localzone finds the IANA name of the local time zone, which package time does not expose.
package localzone

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// Name returns the zone that $TZ or /etc/localtime names. If neither does, it returns the fixed zone
// that is closest to the current offset.
func Name() string {
	name, set := os.LookupEnv("TZ")
	if name = strings.TrimPrefix(name, ":"); !set || name == "/etc/localtime" {
		name, _ = os.Readlink("/etc/localtime")
	}
	if _, rest, ok := strings.Cut(name, "zoneinfo/"); ok {
		name = strings.TrimPrefix(rest, "posix/")
	}
	if _, err := time.LoadLocation(name); err == nil && name != "" && name != "Local" {
		return name
	}
	_, offset := time.Now().Zone()
	hours := (time.Duration(offset) * time.Second).Round(time.Hour).Hours()
	return fmt.Sprintf("Etc/GMT%+d", -int(hours)) // these names have the opposite sign
}
