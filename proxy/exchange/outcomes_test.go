package exchange

// outcomes is the expected result of TestInterruptions. The columns are the state of the request,
// the event that interrupts it, the last status that the client received, what happens to the
// client's connection, and the recorded status with Record.End. A dash means none.
//
// A side "ends" when it closes its sending direction, and is "gone" when its connection fails.
// "cut" is Machine.Cut, with which a stopping proxy aborts a request. A connection "goes on" while
// its request is still in progress, is "kept" for another request, or "lingers" before it is
// closed. interruptions_test.go defines the states and the events.
const outcomes = `
reading                          client ends               -    closed   -
reading                          client gone               -    closed   -
reading                          backend ends              -    goes on  -
reading                          backend gone              -    goes on  -
reading                          backend gone, then client -    closed   -
reading                          client gone, then backend -    closed   -
reading                          timeout                   408  lingers  408 request refused: the request did not arrive in time
reading                          cut                       -    reset    -
queued                           client ends               -    goes on  -
queued                           client gone               -    closed   0 the client went away
queued                           backend ends              -    goes on  -
queued                           backend gone              -    goes on  -
queued                           backend gone, then client -    closed   0 the client went away
queued                           client gone, then backend -    closed   0 the client went away
queued                           timeout                   503  kept     503 no backend had a free slot in time
queued                           cut                       -    reset    0 the proxy stopped
connecting                       client ends               -    goes on  -
connecting                       client gone               -    closed   0 the client went away
connecting                       backend ends              -    goes on  -
connecting                       backend gone              -    goes on  -
connecting                       backend gone, then client -    closed   0 the client went away
connecting                       client gone, then backend -    closed   0 the client went away
connecting                       timeout                   -    goes on  -
connecting                       cut                       -    reset    0 the proxy stopped
pausing                          client ends               -    goes on  -
pausing                          client gone               -    closed   0 the client went away
pausing                          backend ends              -    goes on  -
pausing                          backend gone              -    goes on  -
pausing                          backend gone, then client -    closed   0 the client went away
pausing                          client gone, then backend -    closed   0 the client went away
pausing                          timeout                   -    goes on  -
pausing                          cut                       -    reset    0 the proxy stopped
uploading                        client ends               -    closed   0 the client went away
uploading                        client gone               -    closed   0 the client went away
uploading                        backend ends              502  lingers  502 the backend closed the connection without a response
uploading                        backend gone              502  lingers  502 the backend closed the connection without a response
uploading                        backend gone, then client 502  closed   502 the backend closed the connection without a response
uploading                        client gone, then backend -    closed   0 the client went away
uploading                        timeout                   408  lingers  408 request refused: the request body did not arrive in time
uploading                        cut                       -    reset    0 the proxy stopped
uploading to a slow backend      client ends               -    closed   0 the client went away
uploading to a slow backend      client gone               -    closed   0 the client went away
uploading to a slow backend      backend ends              502  lingers  502 the backend closed the connection without a response
uploading to a slow backend      backend gone              502  lingers  502 the backend closed the connection without a response
uploading to a slow backend      backend gone, then client 502  closed   502 the backend closed the connection without a response
uploading to a slow backend      client gone, then backend -    closed   0 the client went away
uploading to a slow backend      timeout                   504  lingers  504 the backend did not respond in time
uploading to a slow backend      cut                       -    reset    0 the proxy stopped
waiting                          client ends               -    goes on  -
waiting                          client gone               -    closed   0 the client went away
waiting                          backend ends              -    goes on  -
waiting                          backend gone              -    goes on  -
waiting                          backend gone, then client -    closed   0 the client went away
waiting                          client gone, then backend -    closed   0 the client went away
waiting                          timeout                   504  kept     504 the backend did not respond in time
waiting                          cut                       -    reset    0 the proxy stopped
waiting with a POST              client ends               -    goes on  -
waiting with a POST              client gone               -    closed   0 the client went away
waiting with a POST              backend ends              502  kept     502 the backend closed the connection without a response
waiting with a POST              backend gone              502  kept     502 the backend closed the connection without a response
waiting with a POST              backend gone, then client 502  closed   502 the backend closed the connection without a response
waiting with a POST              client gone, then backend -    closed   0 the client went away
waiting with a POST              timeout                   504  kept     504 the backend did not respond in time
waiting with a POST              cut                       -    reset    0 the proxy stopped
partial response headers         client ends               -    goes on  -
partial response headers         client gone               -    closed   0 the client went away
partial response headers         backend ends              502  kept     502 the backend sent an invalid response
partial response headers         backend gone              502  kept     502 the backend sent an invalid response
partial response headers         backend gone, then client 502  closed   502 the backend sent an invalid response
partial response headers         client gone, then backend -    closed   0 the client went away
partial response headers         timeout                   504  kept     504 the backend did not respond in time
partial response headers         cut                       -    reset    0 the proxy stopped
after a 103                      client ends               103  goes on  -
after a 103                      client gone               103  closed   0 the client went away
after a 103                      backend ends              502  kept     502 the backend sent an invalid response
after a 103                      backend gone              502  kept     502 the backend sent an invalid response
after a 103                      backend gone, then client 502  closed   502 the backend sent an invalid response
after a 103                      client gone, then backend 103  closed   0 the client went away
after a 103                      timeout                   504  kept     504 the backend did not respond in time
after a 103                      cut                       103  reset    0 the proxy stopped
response held back               client ends               -    goes on  -
response held back               client gone               -    closed   0 the client went away
response held back               backend ends              -    goes on  -
response held back               backend gone              -    goes on  -
response held back               backend gone, then client -    closed   0 the client went away
response held back               client gone, then backend -    closed   0 the client went away
response held back               timeout                   200  goes on  -
response held back               cut                       -    reset    0 the proxy stopped
response body                    client ends               200  goes on  -
response body                    client gone               200  closed   200 the client went away
response body                    backend ends              200  closed   200 the backend's response ended early
response body                    backend gone              200  closed   200 the backend's response ended early
response body                    backend gone, then client 200  closed   200 the backend's response ended early
response body                    client gone, then backend 200  closed   200 the client went away
response body                    timeout                   200  closed   200 the backend stalled in its response
response body                    cut                       200  reset    200 the proxy stopped
chunked response                 client ends               200  goes on  -
chunked response                 client gone               200  closed   200 the client went away
chunked response                 backend ends              200  closed   200 the backend's response ended early
chunked response                 backend gone              200  closed   200 the backend's response ended early
chunked response                 backend gone, then client 200  closed   200 the backend's response ended early
chunked response                 client gone, then backend 200  closed   200 the client went away
chunked response                 timeout                   200  closed   200 the backend stalled in its response
chunked response                 cut                       200  reset    200 the proxy stopped
response until close             client ends               200  goes on  -
response until close             client gone               200  closed   200 the client went away
response until close             backend ends              200  kept     200 ok
response until close             backend gone              200  closed   200 the backend's response ended early
response until close             backend gone, then client 200  closed   200 the backend's response ended early
response until close             client gone, then backend 200  closed   200 the client went away
response until close             timeout                   200  closed   200 the backend stalled in its response
response until close             cut                       200  reset    200 the proxy stopped
response until close to 1.0      client ends               200  goes on  -
response until close to 1.0      client gone               200  closed   200 the client went away
response until close to 1.0      backend ends              200  closed   200 ok
response until close to 1.0      backend gone              200  reset    200 the backend's response ended early
response until close to 1.0      backend gone, then client 200  reset    200 the backend's response ended early
response until close to 1.0      client gone, then backend 200  closed   200 the client went away
response until close to 1.0      timeout                   200  reset    200 the backend stalled in its response
response until close to 1.0      cut                       200  reset    200 the proxy stopped
early response body              client ends               200  goes on  -
early response body              client gone               200  closed   200 the client went away
early response body              backend ends              200  closed   200 the backend's response ended early
early response body              backend gone              200  closed   200 the backend's response ended early
early response body              backend gone, then client 200  closed   200 the backend's response ended early
early response body              client gone, then backend 200  closed   200 the client went away
early response body              timeout                   200  closed   200 the backend stalled in its response
early response body              cut                       200  reset    200 the proxy stopped
response body to a slow client   client ends               200  goes on  -
response body to a slow client   client gone               200  closed   200 the client went away
response body to a slow client   backend ends              200  goes on  -
response body to a slow client   backend gone              200  goes on  -
response body to a slow client   backend gone, then client 200  closed   200 the client went away
response body to a slow client   client gone, then backend 200  closed   200 the client went away
response body to a slow client   timeout                   200  reset    200 the client stalled
response body to a slow client   cut                       200  reset    200 the proxy stopped
full response to a slow client   client ends               200  goes on  -
full response to a slow client   client gone               200  closed   200 the client went away
full response to a slow client   backend ends              200  goes on  -
full response to a slow client   backend gone              200  goes on  -
full response to a slow client   backend gone, then client 200  closed   200 the client went away
full response to a slow client   client gone, then backend 200  closed   200 the client went away
full response to a slow client   timeout                   200  reset    200 the client stalled
full response to a slow client   cut                       200  reset    200 the proxy stopped
lingering                        client ends               400  closed   400 request refused: malformed request line
lingering                        client gone               400  closed   400 request refused: malformed request line
lingering                        backend ends              400  lingers  400 request refused: malformed request line
lingering                        backend gone              400  lingers  400 request refused: malformed request line
lingering                        backend gone, then client 400  closed   400 request refused: malformed request line
lingering                        client gone, then backend 400  closed   400 request refused: malformed request line
lingering                        timeout                   400  closed   400 request refused: malformed request line
lingering                        cut                       400  reset    400 request refused: malformed request line
`
