package edge

import (
	"html/template"
	"net/http"

	"parley/internal/locale"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

const unsubscribeHTML = `<!doctype html>
<html lang="{{.Language}}">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{.Title}} - Parley</title>
<body style="font: 1rem/1.5 system-ui, sans-serif; max-width: 32rem; margin: 4rem auto; padding: 0 1rem">
<main>
<h1>{{.Title}}</h1>
<p>{{.Text}}</p>
{{if .Button}}<form method="post"><button name="List-Unsubscribe" value="One-Click" style="font: inherit; padding: .5rem 1rem">{{.Button}}</button></form>{{end}}
</main>
</html>
`

// unsubscribePage is the data for unsubscribeHTML.
type unsubscribePage struct {
	status      int
	Title, Text string
	Button      string // the label of the form's button; empty for a page without a form
	Language    locale.Language
}

// routeUnsubscribe serves the links in email digests, as RFC 8058 specifies: the token is the only
// credential, and GET changes nothing because mail scanners follow links.
func (e *Edge) routeUnsubscribe(mux *http.ServeMux) {
	page := template.Must(template.New("unsubscribe").Parse(unsubscribeHTML))
	serve := func(w http.ResponseWriter, r *http.Request) {
		lang := locale.Match(r.Header.Get("Accept-Language"))
		p := e.unsubscribe(r, lang)
		p.Language = lang
		h := w.Header()
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'")
		h.Add("Vary", "Accept-Language")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("X-Content-Type-Options", "nosniff")
		w.WriteHeader(p.status)
		_ = page.Execute(w, p) // fails only if the client has disconnected
	}
	mux.HandleFunc("GET "+cellapi.UnsubscribePrefix+"{token}", serve)
	mux.HandleFunc("POST "+cellapi.UnsubscribePrefix+"{token}", serve)
}

func (e *Edge) unsubscribe(r *http.Request, lang locale.Language) unsubscribePage {
	button := lang.Text("Unsubscribe")
	invalid := unsubscribePage{
		status: http.StatusNotFound, Title: lang.Text("This link is not valid"),
		Text: lang.Text("Check that you copied the whole link, or turn off email in Parley's notification settings."),
	}
	link, ok := cellapi.ParseUnsubscribe(r.PathValue("token"))
	if !ok {
		return invalid
	}
	if r.Method != http.MethodPost {
		return unsubscribePage{
			status: http.StatusOK, Title: lang.Text("Unsubscribe"),
			Text: lang.Text("Stop receiving email about unread messages in this workspace?"), Button: button,
		}
	}
	err := e.admitLookup(r, link.Workspace)
	if err == nil {
		_, err = callCell[struct{}](r.Context(), e, link.Workspace, cellapi.PathUnsubscribe, link)
		err = e.limitAuthFailure(r, err)
	}
	switch {
	case err == nil:
		return unsubscribePage{
			status: http.StatusOK, Title: lang.Text("You are unsubscribed"),
			Text: lang.Text("You can turn email back on in Parley's notification settings."),
		}
	case problem.Is(err, problem.Unauthentic), problem.Is(err, problem.NotFound), problem.Is(err, problem.Denied):
		return invalid
	default:
		return unsubscribePage{
			status: problem.KindOf(err).Status(), Title: lang.Text("Unsubscribing failed"),
			Text: lang.Text("Parley could not save the change. Try again in a minute."), Button: button,
		}
	}
}
