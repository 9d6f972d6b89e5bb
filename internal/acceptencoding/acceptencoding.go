// Package acceptencoding parses the Accept-Encoding header of HTTP requests.
package acceptencoding

import (
	"net/http"
	"strconv"
	"strings"
)

// Gzip reports whether the client accepts a response that is compressed with gzip.
func Gzip(r *http.Request) bool {
	for s := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		name, weight, _ := strings.Cut(strings.ReplaceAll(s, " ", ""), ";q=")
		if strings.EqualFold(name, "gzip") {
			q, err := strconv.ParseFloat(weight, 64)
			return weight == "" || err == nil && q > 0
		}
	}
	return false
}
