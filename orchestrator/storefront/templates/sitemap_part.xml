<?xml version="1.0" encoding="UTF-8"?>
<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">
{% if part == 1 %}
<url><loc>{{ origin }}/</loc></url>
{% endif %}
{% for book_id in book_ids %}
<url><loc>{{ origin }}/book/{{ book_id }}</loc></url>
{% endfor %}
</urlset>
