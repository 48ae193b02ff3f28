<div aria-busy="true"><span class="unseen">Loading</span></div>

<style>
  /* Most responses arrive within 200 ms; showing the placeholder sooner would cause flicker. */
  div {
    height: 104px;
    background: repeating-linear-gradient(var(--raised) 0 24px, transparent 24px 36px);
    animation: wait 200ms step-end;
  }
  @keyframes wait {
    from {
      opacity: 0;
    }
  }
</style>
