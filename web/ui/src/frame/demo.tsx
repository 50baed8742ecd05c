// What each page of varve demo says: that the data is generated, and where to look. bench/demo has the names.

import { useLayoutEffect } from 'preact/hooks'
import { applicationsViewLink, hostsViewLink, kubernetesViewLink, servicesViewLink, viewLink } from '../graph/saved'
import { useAccess } from '../shared/access'

export function DemoBanner() {
  const demo = useAccess().data?.demo
  // The address that the demo prints opens its dashboard. The menu still leads to Home.
  useLayoutEffect(() => {
    if (demo && location.hash === '') location.replace(viewLink('Shop'))
  }, [demo])
  if (!demo) return null
  return (
    <p class="demo" role="note">
      <b>Demo: the data is generated, and deleted at exit.</b> See the <a href={viewLink('Shop')}>shop’s dashboard</a>, and
      “What changed?” at <a href="#/alerts?search=Shop">its alert</a>. Also: <a href={hostsViewLink}>hosts</a>,{' '}
      <a href={servicesViewLink}>services</a>, <a href={applicationsViewLink}>applications</a>, <a href={kubernetesViewLink}>Kubernetes</a>,{' '}
      <a href="#/keys">keys</a> and <a href="#/documents">documents</a>.
    </p>
  )
}
