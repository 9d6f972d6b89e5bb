package edge

import (
	"html/template"
	"net/http"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

const unsubscribeHTML = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{.Title}} - Parley</title>
<body style="font: 1rem/1.5 system-ui, sans-serif; max-width: 32rem; margin: 4rem auto; padding: 0 1rem">
<main>
<h1>{{.Title}}</h1>
<p>{{.Text}}</p>
{{if .Form}}<form method="post"><button name="List-Unsubscribe" value="One-Click" style="font: inherit; padding: .5rem 1rem">Unsubscribe</button></form>{{end}}
</main>
</html>
`

// unsubscribePage is the data for unsubscribeHTML.
type unsubscribePage struct {
	status      int
	Title, Text string
	Form        bool
}

// routeUnsubscribe serves the links in email digests, as RFC 8058 specifies: the token is the only
// credential, and GET changes nothing because mail scanners follow links.
func (e *Edge) routeUnsubscribe(mux *http.ServeMux) {
	page := template.Must(template.New("unsubscribe").Parse(unsubscribeHTML))
	serve := func(w http.ResponseWriter, r *http.Request) {
		p := e.unsubscribe(r)
		h := w.Header()
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("X-Content-Type-Options", "nosniff")
		w.WriteHeader(p.status)
		_ = page.Execute(w, p) // fails only if the client has disconnected
	}
	mux.HandleFunc("GET "+cellapi.UnsubscribePrefix+"{token}", serve)
	mux.HandleFunc("POST "+cellapi.UnsubscribePrefix+"{token}", serve)
}

func (e *Edge) unsubscribe(r *http.Request) unsubscribePage {
	invalid := unsubscribePage{
		status: http.StatusNotFound, Title: "This link is not valid",
		Text: "Check that you copied the whole link, or turn off email in Parley's notification settings.",
	}
	link, ok := cellapi.ParseUnsubscribe(r.PathValue("token"))
	if !ok {
		return invalid
	}
	if r.Method != http.MethodPost {
		return unsubscribePage{status: http.StatusOK, Title: "Unsubscribe", Text: "Stop receiving email about unread messages in this workspace?", Form: true}
	}
	err := e.admitLookup(r, link.Workspace)
	if err == nil {
		_, err = callCell[struct{}](r.Context(), e, link.Workspace, cellapi.PathUnsubscribe, link)
		err = e.limitAuthFailure(r, err)
	}
	switch {
	case err == nil:
		return unsubscribePage{status: http.StatusOK, Title: "You are unsubscribed", Text: "You can turn email back on in Parley's notification settings."}
	case problem.Is(err, problem.Unauthentic), problem.Is(err, problem.NotFound), problem.Is(err, problem.Denied):
		return invalid
	default:
		return unsubscribePage{status: problem.KindOf(err).Status(), Title: "Unsubscribing failed", Text: "Parley could not save the change. Try again in a minute.", Form: true}
	}
}
