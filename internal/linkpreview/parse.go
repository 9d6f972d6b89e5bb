package linkpreview

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
	"golang.org/x/net/html/charset"
)

const (
	siteNameRunesMax    = 60
	titleRunesMax       = 150
	descriptionRunesMax = 300
)

var charsetDeclaration = regexp.MustCompile(`(?i)<meta\s[^<>]*charset\s*=`)

// parse returns a document's metadata and the link to its image. It prefers Open Graph properties, then
// Twitter's, then those of HTML itself.
func parse(document []byte, contentType string) (page Page, imageLink string, err error) {
	document, err = toUTF8(document, contentType)
	if err != nil {
		return Page{}, "", err
	}
	title, meta := readTags(document)
	page = Page{
		SiteName:    plainText(meta["og:site_name"], siteNameRunesMax),
		Title:       plainText(cmp.Or(meta["og:title"], meta["twitter:title"], title), titleRunesMax),
		Description: plainText(cmp.Or(meta["og:description"], meta["twitter:description"], meta["description"]), descriptionRunesMax),
	}
	if page.Title == "" {
		return Page{}, "", errors.New("the page has no readable title")
	}
	return page, cmp.Or(meta["og:image"], meta["og:image:url"], meta["twitter:image"]), nil
}

// toUTF8 decodes a document. Package charset examines only its first kilobyte, so toUTF8 searches the
// rest for a declaration, and for evidence of UTF-8.
func toUTF8(document []byte, contentType string) ([]byte, error) {
	encoding, _, certain := charset.DetermineEncoding(document, contentType)
	if !certain {
		if at := charsetDeclaration.FindIndex(document); at != nil {
			encoding, _, _ = charset.DetermineEncoding(document[at[0]:], "")
		} else if utf8.Valid(document[:bytes.LastIndexByte(document, '>')+1]) { // the size limit can split a character
			return document, nil
		}
	}
	return encoding.NewDecoder().Bytes(document)
}

// readTags returns a document's title, and the first content of each meta name or property.
func readTags(document []byte) (title string, meta map[string]string) {
	meta = map[string]string{}
	tokens, inBody := html.NewTokenizer(bytes.NewReader(document)), false
	for kind := tokens.Next(); kind != html.ErrorToken; kind = tokens.Next() {
		if kind != html.StartTagToken && kind != html.SelfClosingTagToken {
			continue
		}
		switch tag := tokens.Token(); tag.DataAtom {
		case atom.Body, atom.Svg: // an SVG image has titles of its own
			inBody = true
		case atom.Title:
			if title == "" && !inBody {
				title = readTitle(tokens)
			}
		case atom.Meta:
			addMeta(meta, tag.Attr)
		default:
		}
	}
	return title, meta
}

// readTitle returns the text of the title element that has just begun, or "" if it has no end.
func readTitle(tokens *html.Tokenizer) string {
	if tokens.Next() != html.TextToken {
		return ""
	}
	text := string(tokens.Text())
	if tokens.Next() != html.EndTagToken {
		return ""
	}
	return text
}

func addMeta(meta map[string]string, attributes []html.Attribute) {
	values := map[string]string{}
	for _, a := range attributes {
		values[a.Key] = strings.TrimSpace(a.Val)
	}
	for _, name := range []string{strings.ToLower(values["property"]), strings.ToLower(values["name"])} {
		meta[name] = cmp.Or(meta[name], values["content"])
	}
}

// plainText returns s as one line of at most limit characters, without control characters. It returns ""
// for text that was decoded with the wrong character set.
func plainText(s string, limit int) string {
	s = strings.Map(func(r rune) rune {
		if !unicode.IsSpace(r) && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return -1
		}
		return r
	}, s)
	runes := []rune(strings.Join(strings.Fields(s), " "))
	if len(runes) > limit {
		runes = append(runes[:limit-1], '…')
	}
	if s = string(runes); strings.ContainsRune(s, utf8.RuneError) {
		return ""
	}
	return s
}
