// Package linkpreview fetches the title, description and image of a web page.
package linkpreview

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"parley/internal/outbound"
)

// Limits on the page, and again on its image.
const (
	fetchTimeout   = 5 * time.Second // includes the redirects and the body
	redirectsMax   = 5
	pageBytesMax   = 1 << 20 // after decompression; the rest of a page is ignored
	imageBytesMax  = 5 << 20
	headerBytesMax = 64 << 10
	urlBytesMax    = 2048
)

const userAgent = "Mozilla/5.0 (compatible; Parley link preview bot)"

// Page holds the metadata of a web page as plain text.
type Page struct {
	SiteName, Title, Description string
	// Image holds the bytes that the site sent, which may be anything. It is nil if there are none.
	Image []byte
}

// Fetcher fetches pages. It sends no cookies or credentials, and keeps no connection open.
type Fetcher struct {
	client *http.Client
	hosts  []string
}

// NewFetcher returns a Fetcher that opens every connection through guard. Unless hosts is empty, it
// looks up and contacts only those hosts and their subdomains.
func NewFetcher(guard outbound.Guard, hosts []string) *Fetcher {
	f := &Fetcher{hosts: hosts}
	f.client = &http.Client{
		Transport: &http.Transport{
			DialContext: guard.DialContext, DisableKeepAlives: true,
			TLSHandshakeTimeout: fetchTimeout, MaxResponseHeaderBytes: headerBytesMax,
		},
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if len(via) > redirectsMax {
				return fmt.Errorf("more than %d redirects", redirectsMax)
			}
			r.Header.Del("Referer")
			return f.check(r.URL)
		},
	}
	return f
}

// Accepts reports whether Fetch would try to fetch a link. It sends no request.
func (f *Fetcher) Accepts(link string) bool {
	u, err := url.Parse(link)
	return err == nil && f.check(u) == nil
}

func (f *Fetcher) check(u *url.URL) error {
	host := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	isListed := func(h string) bool { return host == h || strings.HasSuffix(host, "."+h) }
	switch {
	case u.Scheme != "http" && u.Scheme != "https" || host == "" || u.User != nil || len(u.String()) > urlBytesMax:
		return fmt.Errorf("the URL must use HTTP or HTTPS, have no credentials, and be at most %d bytes long", urlBytesMax)
	case len(f.hosts) > 0 && !slices.ContainsFunc(f.hosts, isListed):
		return errors.New("the host is not in link_preview_hosts")
	default:
		return nil
	}
}

// Fetch returns the metadata of a page, or of an image that is linked directly. It fails if the page has
// no title, but not if only its image is unavailable.
func (f *Fetcher) Fetch(ctx context.Context, link string) (Page, error) {
	r, err := f.get(ctx, link, "text/html,application/xhtml+xml,image/*;q=0.8")
	if err != nil {
		return Page{}, err
	}
	if r.isImage {
		return Page{Title: plainText(path.Base(r.url.Path), titleRunesMax), Image: r.body}, nil
	}
	page, imageLink, err := parse(r.body, r.contentType)
	if err != nil || imageLink == "" {
		return page, err
	}
	if u, err := r.url.Parse(imageLink); err == nil {
		if image, err := f.get(ctx, u.String(), "image/jpeg,image/png,image/webp,image/gif"); err == nil && image.isImage {
			page.Image = image.body
		}
	}
	return page, nil
}

type response struct {
	url         *url.URL // after redirects
	contentType string
	isImage     bool
	body        []byte
}

// get returns a whole image or the beginning of an HTML document.
func (f *Fetcher) get(ctx context.Context, link, accept string) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, link, nil)
	if err != nil {
		return response{}, err
	}
	if err := f.check(req.URL); err != nil {
		return response{}, err
	}
	req.Header.Set("User-Agent", userAgent)
	req.Header.Set("Accept", accept)
	res, err := f.client.Do(req)
	if err != nil {
		return response{}, err
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	r := response{url: res.Request.URL, contentType: res.Header.Get("Content-Type")}
	switch mediaType, _, _ := mime.ParseMediaType(r.contentType); {
	case res.StatusCode != http.StatusOK:
		err = fmt.Errorf("the site responded with status %d", res.StatusCode)
	case strings.HasPrefix(mediaType, "image/"):
		r.isImage = true
		r.body, err = io.ReadAll(http.MaxBytesReader(nil, res.Body, imageBytesMax))
	case mediaType == "text/html" || mediaType == "application/xhtml+xml":
		r.body, err = io.ReadAll(io.LimitReader(res.Body, pageBytesMax))
		if bytes.Contains(r.body, []byte("</head>")) { // the metadata is complete even if the page has stalled
			err = nil
		}
	default:
		err = fmt.Errorf("the link leads to %.40q, which is neither a page nor an image", mediaType)
	}
	return r, err
}
