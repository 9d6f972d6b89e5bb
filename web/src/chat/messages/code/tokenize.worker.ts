import { tokenize, type Request } from './tokenize'

addEventListener('message', ({ data }: MessageEvent<Request>) => {
  // An uncaught error makes the page replace this worker, which would otherwise remember a failed download.
  tokenize(data).then((tokens) => postMessage(tokens), reportError)
})
